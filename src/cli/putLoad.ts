// Generates and measures the write load of check perf and check datascale.

import { EtcdError } from "../base/errors.ts";
import type { Client } from "../client/client.ts";
import { pause } from "../client/connection/retry.ts";
import { bytesOf } from "./byteStrings.ts";
import type { Measured } from "./perfVerdict.ts";

export interface PutLoad {
  readonly clients: number;
  readonly total: number;
  /** Puts per second; unlimited by default. */
  readonly rate?: number;
  readonly prefix: string;
  /** Length of a key, excluding the prefix. */
  readonly keyBytes: number;
  /** Stops the load after the pending puts. */
  readonly signal: AbortSignal;
  readonly value: Uint8Array;
  onPut(done: number): void;
}

export async function putAll(client: Client, load: PutLoad): Promise<Measured> {
  const { clients, total, rate, prefix, keyBytes, signal, value, onPut } = load;
  const startMs = performance.now();
  const errors: Record<string, number> = {};
  let next = 0;
  let done = 0;
  let sumMs = 0;
  let squares = 0;
  let max = 0;
  const call = async (): Promise<void> => {
    while (next < total && !signal.aborted) {
      const index = next++;
      const dueMs = rate === undefined ? 0 : startMs + (index * 1_000) / rate;
      const earlyMs = dueMs - performance.now();
      if (earlyMs > 1) await pause(earlyMs, undefined);
      const sentMs = performance.now();
      try {
        await client.put(bytesOf(prefix + `${index}`.padEnd(keyBytes, "-")), value);
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        errors[error.message] = (errors[error.message] ?? 0) + 1;
      }
      const ms = performance.now() - sentMs;
      sumMs += ms;
      squares += ms * ms;
      max = Math.max(max, ms);
      onPut(++done);
    }
  };
  await Promise.all(Array.from({ length: clients }, call));
  const mean = sumMs / total;
  return {
    perSec: (total * 1_000) / (performance.now() - startMs),
    latencyMs: { max, stddev: Math.sqrt(Math.max(0, squares / total - mean * mean)) },
    errors,
  };
}
