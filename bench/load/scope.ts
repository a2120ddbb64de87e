// The keys and lease IDs that belong to one benchmark. It is plain data that all threads share.

import { randomBytes } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import { LeaseId } from "../../src/base/brand.ts";
import type { WriteMeter } from "./writeMeter.ts";

export interface Scope {
  /** The prefix of every key. It is empty only in a cluster that the benchmark started. */
  readonly prefix: string;
  /** Compaction affects every key of a cluster, whatever the prefix. */
  readonly mayCompact: boolean;
  /** Lease IDs are consecutive, so that cleanup also finds a lease whose response was lost. */
  readonly firstLease: bigint;
  readonly counters: Int32Array;
  /** Only the writes to an existing cluster are metered. */
  readonly meter?: WriteMeter;
}

/** Indexes of `Scope.counters`. No request is sent once `closed` is 1. */
export const ScopeCounter = { leases: 0, inFlight: 1, closed: 2 } as const;

/** A request for a lock may never complete. */
const drainMsMax = 3_000;

export function newScope(prefix = "", mayCompact = true): Scope {
  const firstLease = (randomBytes(8).readBigUInt64BE() >> 2n) + 1n;
  return {
    prefix,
    mayCompact,
    firstLease,
    counters: new Int32Array(new SharedArrayBuffer(12)),
  };
}

/** Reserves `count` consecutive lease IDs, and returns the first. */
export function reserveLeases({ firstLease, counters }: Scope, count = 1): LeaseId {
  return LeaseId(firstLease + BigInt(Atomics.add(counters, ScopeCounter.leases, count)));
}

/** Stops the load generators of all threads. */
export function closeScope({ counters }: Scope): void {
  Atomics.store(counters, ScopeCounter.closed, 1);
}

/** Waits for the requests in flight, so that no write arrives after the cleanup. */
export async function untilDrained({ counters }: Scope): Promise<void> {
  const deadlineMs = performance.now() + drainMsMax;
  while (Atomics.load(counters, ScopeCounter.inFlight) > 0 && performance.now() < deadlineMs) {
    await delay(10);
  }
}

export const isClosed = ({ counters }: Scope): boolean =>
  Atomics.load(counters, ScopeCounter.closed) === 1;
