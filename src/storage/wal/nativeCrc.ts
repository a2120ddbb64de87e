// Native checksums, which a thread loads when it opens a log, a store, a snapshot or a backup. A
// member that keeps everything in memory does not load them.
import { createRequire } from "node:module";
import { type NativeCrc32c, speedUpCrc32c } from "../../base/crc.ts";

/** Without the package, or without a binary for this system, the JavaScript tables stay in use. */
export function useNativeCrc(): void {
  try {
    const { crc32c }: { readonly crc32c: NativeCrc32c } = createRequire(import.meta.url)(
      "@node-rs/crc32",
    );
    speedUpCrc32c(crc32c);
  } catch {
    return;
  }
}
