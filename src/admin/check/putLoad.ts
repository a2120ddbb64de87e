// Generates and measures the write load of check perf and check datascale.

import { EtcdError } from "../../base/errors.ts";
import type { Client } from "../../client/client.ts";
import { pause } from "../../client/connection/retry.ts";
import { stringToBytes } from "../text/byteStrings.ts";
import { failingMsMax, isPersistent } from "./loadErrors.ts";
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
  /** Counts a put. @returns the reason if it must not be sent. */
  admitPut(): string | undefined;
  onPut(done: number): void;
}

/** Stops at the first persistent error. */
export async function putAll(client: Client, load: PutLoad): Promise<Measured> {
  const { clients, total, rate, prefix, keyBytes, signal, value, admitPut, onPut } = load;
  const startMs = performance.now();
  const errors: Record<string, number> = {};
  let nextIndex = 0;
  let done = 0;
  let sumMs = 0;
  let sumOfSquares = 0;
  let maxMs = 0;
  let failingSinceMs: number | undefined;

  const fail = (reason: string): void => {
    errors[reason] = (errors[reason] ?? 0) + 1;
    failingSinceMs ??= performance.now();
    // Skipping the remaining puts stops all clients.
    if (isPersistent(reason) || performance.now() - failingSinceMs > failingMsMax) {
      nextIndex = total;
    }
  };

  const runClient = async (): Promise<void> => {
    while (nextIndex < total && !signal.aborted) {
      const index = nextIndex;
      nextIndex++;
      const dueMs = rate === undefined ? 0 : startMs + (index * 1_000) / rate;
      const earlyMs = dueMs - performance.now();
      if (earlyMs > 1) await pause(earlyMs, undefined);

      const rejection = admitPut();
      if (rejection !== undefined) return fail(rejection);

      const sentMs = performance.now();
      try {
        await client.put(stringToBytes(prefix + `${index}`.padEnd(keyBytes, "-")), value);
        failingSinceMs = undefined;
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        fail(error.message);
      }

      const ms = performance.now() - sentMs;
      sumMs += ms;
      sumOfSquares += ms * ms;
      maxMs = Math.max(maxMs, ms);
      done++;
      onPut(done);
    }
  };

  await Promise.all(Array.from({ length: clients }, runClient));
  const count = Math.max(1, done);
  const mean = sumMs / count;
  return {
    perSec: (done * 1_000) / (performance.now() - startMs),
    latencyMs: { max: maxMs, stddev: Math.sqrt(Math.max(0, sumOfSquares / count - mean * mean)) },
    errors,
  };
}
