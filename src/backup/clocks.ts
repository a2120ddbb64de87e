// The clocks, pauses and randomness of a backup process, and what identifies it on its host.
import { readlinkSync } from "node:fs";
import { hostname } from "node:os";
import { attempt } from "../base/attempt.ts";
import { readBootId } from "../base/system.ts";
import { pause } from "../client/connection/retry.ts";
import { processExists } from "../storage/directory/dataDirLock.ts";

export interface Clocks {
  /** Milliseconds since 1970. It can be wrong, and can step in both directions. */
  wallMs(): number;
  /** A monotonic clock. */
  uptimeMs(): number;
  /** Processes with the same scope share `uptimeMs` and their process IDs. "" if it is unknown. */
  readonly scope: string;
  readonly host: string;
  readonly pid: number;
}

export interface Runtime extends Clocks {
  /** Resolves early if the signal is aborted. */
  pause(delayMs: number, signal: AbortSignal): Promise<void>;
  /** Returns a number in [0, 1). */
  random(): number;
  /** The result is meaningful only for a process of the same scope. */
  processExists(pid: number): boolean;
}

function linuxScope(): string {
  const bootId = readBootId();
  return bootId === undefined ? "" : `${bootId} ${readlinkSync("/proc/self/ns/pid")}`;
}

export const systemRuntime = (): Runtime => ({
  wallMs: () => Date.now(),
  uptimeMs: () => Number(process.hrtime.bigint() / 1_000n) / 1_000,
  scope: attempt(linuxScope) ?? "",
  host: hostname(),
  pid: process.pid,
  pause,
  random: Math.random,
  processExists,
});

export const sharesScope = ({ scope }: Clocks, other: Pick<Clocks, "scope">): boolean =>
  scope !== "" && scope === other.scope;
