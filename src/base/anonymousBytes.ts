// Reads the memory that the kernel cannot reclaim. It imports nothing from Node.js, so that the
// client can use it.
import { attempt } from "./attempt.ts";

/**
 * The resident memory of a process without its mapped files; 0 if the system does not report it.
 */
export function anonymousBytes(pid: number | "self" = "self"): number {
  const status = attempt(() =>
    globalThis.process.getBuiltinModule("node:fs").readFileSync(`/proc/${pid}/status`, "latin1"),
  );
  const [, kib = 0] = /^RssAnon:\s+(\d+)/m.exec(status ?? "") ?? [];
  return 1024 * Number(kib);
}
