// What the parts of a busy program share. The simulator and the test with real processes supply it.
import type { Client } from "../../../../src/client/client.ts";
import type { Observer } from "./observer.ts";

/** Changes the cluster without the program's client, and without its link. */
export interface Outsider {
  put(key: string, value: string): Promise<void>;
  delete(key: string): Promise<void>;
  compact(revision: number): Promise<void>;
  /** Waits until the observer's history has all changes so far. */
  catchUp(): Promise<void>;
}

export interface Context {
  readonly client: Client;
  readonly observer: Observer;
  readonly outsider: Outsider;
  /** The TTL of the leases that the program holds from its start to its end. */
  readonly ttlSec: number;
  /** The speed of the client's link. */
  readonly bytesPerMs: number;
  /** The average pause between two runs of a task. */
  readonly pauseMs: number;
  sleep(delayMs: number): Promise<void>;
  /** Lets time pass without a turn of the event loop, as a computation does. */
  block(durationMs: number): void;
  /** @returns an integer from 0 to `below - 1`. */
  draw(below: number): number;
}

/** A call may wait behind a whole transfer, so brief leases and calls get this much time. */
export const patient = { ttl: 120, timeoutMs: 120_000 } as const;

/** Unlike `Promise.all`, it leaves no call running when another one fails. */
export async function runConcurrently<T>(
  count: number,
  run: (index: number) => Promise<T>,
): Promise<T[]> {
  const calls = Array.from({ length: count }, (_, index) => run(index));
  await Promise.allSettled(calls);
  return await Promise.all(calls);
}
