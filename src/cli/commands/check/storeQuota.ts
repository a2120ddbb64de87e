// Keeps a load test within the storage quota of a cluster that holds the user's data. A full store
// raises the alarm NOSPACE, which blocks the writes of all clients.

import { minOf } from "../../../base/collections/extremes.ts";
import { sizeText } from "../../../base/text/sizeText.ts";
import type { Message } from "../../message.ts";
import { metricValues } from "../../metrics/metricValues.ts";

export interface QuotaSource {
  status(): Promise<Message>;
  /** The text of /metrics. */
  metrics(): Promise<string | undefined>;
}

/** The rest of the quota is left to the other clients. */
const usableShare = 0.9;
const pollMs = 250;
/** The reported size may not include the writes of this many polls. */
const laggingPolls = 4;
/** The allowance counts in these units, so that it fits an Int32Array. */
const unitBytes = 64;
const unitsMax = 2 ** 31 - 1;

export const quotaReached =
  "stopped before the store reaches 90% of its quota; compact the history or write less";

/** Estimates the space that a write takes, with its revisions and the unused part of its page. */
export const storedBytes = (keyAndValueBytes: number): number => 1.25 * (keyAndValueBytes + 48);

/** Whether all further requests of a load test would fail in the same way. */
export const isPersistent = (reason: string): boolean =>
  reason.includes(quotaReached) ||
  /database space exceeded|quota exceeded for prefix|permission denied|user name is empty|invalid auth token|request is too large|larger than max|too many operations|duplicate key|corrupt cluster/.test(
    reason,
  );

/** A load test also stops if every request fails for this long. */
export const failingMsMax = 10_000;

/** The space that may still be written. All threads share it. */
export const newAllowance = (): Int32Array =>
  new Int32Array(new SharedArrayBuffer(4)).fill(unitsMax);

/** Deducts a write from the allowance. @returns false if the write must not be sent. */
export function spend(allowance: Int32Array, keyAndValueBytes: number): boolean {
  const left = Atomics.load(allowance, 0);
  if (left === unitsMax) return true;
  const units = Math.ceil(storedBytes(keyAndValueBytes) / unitBytes);
  return left >= units && Atomics.sub(allowance, 0, units) >= units;
}

export class StoreQuota implements Disposable {
  readonly #members: readonly QuotaSource[];
  readonly #allowance: Int32Array;
  #quotas: readonly number[] | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isPolling = false;
  #grantedUnits = unitsMax;
  /** What was spent between the last polls. */
  #recentUnits: readonly number[] = [];

  constructor(members: readonly QuotaSource[], allowance: Int32Array) {
    this.#members = members;
    this.#allowance = allowance;
  }

  /**
   * Checks that `bytes` fit. From then on, the allowance follows the size of the store, which also
   * limits a run whose size is not known beforehand.
   */
  async admit(bytes: number): Promise<{ readonly fits: boolean; readonly available: string }> {
    const free = await this.freeBytes();
    if (free === Infinity) return { fits: true, available: "the cluster reports no quota" };
    this.#recentUnits = [];
    this.#grant(free);
    this.#timer ??= setInterval(() => void this.#poll(), pollMs).unref();
    return { fits: bytes <= free, available: `${sizeText(free)} is free below 90% of the quota` };
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  async #poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    const free = await this.freeBytes();
    this.#isPolling = false;
    if (free === Infinity) return;
    const spent = this.#grantedUnits - Atomics.load(this.#allowance, 0);
    this.#recentUnits = [...this.#recentUnits, spent].slice(-laggingPolls);
    this.#grant(free - unitBytes * this.#recentUnits.reduce((sum, units) => sum + units));
  }

  #grant(bytes: number): void {
    this.#grantedUnits = Math.min(unitsMax - 1, Math.floor(bytes / unitBytes));
    Atomics.store(this.#allowance, 0, this.#grantedUnits);
  }

  /** Of the fullest member that responds. */
  async freeBytes(): Promise<number> {
    this.#quotas ??= await Promise.all(this.#members.map(quotaOf));
    const free = this.#members.map(async (member, i) => {
      const quota = this.#quotas?.[i] ?? Infinity;
      const used = quota < Infinity ? await usedBytesOf(member) : undefined;
      return used === undefined ? Infinity : Math.max(0, usableShare * quota - used);
    });
    return minOf(await Promise.all(free));
  }
}

async function quotaOf(member: QuotaSource): Promise<number> {
  const bytes =
    (await statusField(member, "dbSizeQuota")) ||
    (await metric(member, "etcd_server_quota_backend_bytes"));
  return bytes !== undefined && bytes > 0 ? bytes : Infinity;
}

/** Status may require the root role. It comes first, because a scrape resets some metrics. */
const usedBytesOf = async (member: QuotaSource): Promise<number | undefined> =>
  (await statusField(member, "dbSizeInUse")) ??
  (await metric(member, "etcd_mvcc_db_total_size_in_use_in_bytes"));

const statusField = (member: QuotaSource, name: string): Promise<number | undefined> =>
  member.status().then(
    (status) => status.number(name),
    () => undefined,
  );

const metric = async (member: QuotaSource, name: string): Promise<number | undefined> =>
  metricValues(await member.metrics()).get(name);
