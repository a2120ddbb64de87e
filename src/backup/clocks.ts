// The clocks of the host, and what identifies a process on it.
import { readFileSync, readlinkSync } from "node:fs";
import { hostname } from "node:os";

export interface Clocks {
  /** Milliseconds since 1970. It can be wrong, and can step in both directions. */
  wallMs(): number;
  /** A monotonic clock. */
  uptimeMs(): number;
  /** Processes with the same scope share `uptimeMs` and their process IDs. "" if it is unknown. */
  readonly scope: string;
  readonly host: string;
}

function linuxScope(): string {
  try {
    const bootId = readFileSync("/proc/sys/kernel/random/boot_id", "latin1").trim();
    return `${bootId} ${readlinkSync("/proc/self/ns/pid")}`;
  } catch {
    return "";
  }
}

export const systemClocks = (): Clocks => ({
  wallMs: () => Date.now(),
  uptimeMs: () => Number(process.hrtime.bigint() / 1_000n) / 1_000,
  scope: linuxScope(),
  host: hostname(),
});

export const sharesScope = ({ scope }: Clocks, other: Pick<Clocks, "scope">): boolean =>
  scope !== "" && scope === other.scope;

export function processExists(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}
