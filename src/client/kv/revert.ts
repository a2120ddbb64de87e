// Puts a range back as it was at an earlier revision. Everything is read before the first write, so
// that a compaction meanwhile cannot stop it halfway.
import { type LeaseId, noLease } from "../../base/brand.ts";
import { compareBytes, copyBytes, equalBytes } from "../../base/bytes.ts";
import { EtcdError, errLeaseNotFound, StatusCode } from "../../base/errors.ts";
import { CallError } from "../callError.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { TimeToLive } from "../concurrency/lease.ts";
import type { CallOptions } from "../connection/channel.ts";
import { retryTransient, type WaitOptions } from "../connection/retry.ts";
import { checkBound, requiredInteger } from "../numbers.ts";
import { waitOptions } from "../options.ts";
import type { OptionsOf } from "../unknownOptions.ts";
import type { KeyRange } from "./requests.ts";
import { KeyValue, type TxnOpResult, type TxnResult } from "./results.ts";
import type { ScanOptions } from "./scan.ts";
import type { PointInTime } from "./times.ts";
import { compare, op } from "./txn.ts";

/** Options for a revert to the revision that was current at a time. */
export interface RevertToTimeOptions extends Omit<RevertOptions, "revision"> {
  /**
   * The time to restore: a `Date`, a timestamp, or an age such as "1h". It is rounded down to a
   * full second. etcd records no times, so this does not work with it. Required without `revision`.
   */
  readonly at: PointInTime;
}

export interface RevertOptions extends WaitOptions {
  /** The revision to restore. It must not have been compacted. Required without `at`. */
  readonly revision: number;
  /** Whether to write nothing, and only report what would change. Default: false. */
  readonly dryRun?: boolean;
  /**
   * Whether to also revert the keys that have a lease now or had one at the revision. This can
   * delete the key of a lock that is held, and restore the key of a former holder without its
   * lease. Default: false.
   */
  readonly includeLeased?: boolean;
  /**
   * Receives the outcome for each key that differs: before the first write if the key is skipped,
   * and otherwise after its transaction. A dry run also calls it. Default: none.
   */
  readonly onChange?: (change: RevertChange) => void;
  /** Aborts the revert. Committed transactions are not rolled back. Default: none. */
  readonly signal?: AbortSignal;
}

export const revertOptions: OptionsOf<RevertOptions & RevertToTimeOptions> = {
  at: true,
  revision: true,
  dryRun: true,
  includeLeased: true,
  onChange: true,
  ...waitOptions,
};

/** The outcome of a revert for one key, as `onChange` receives it. */
export type RevertChange =
  | {
      /** The key has its old value again. */
      readonly kind: "put";
      readonly key: Uint8Array;
      /** The pair at the old revision. */
      readonly pair: KeyValue;
      /** The old lease if it no longer exists: the key is restored without a lease. */
      readonly lostLease: bigint | undefined;
    }
  | {
      /** The key did not exist at the old revision. */
      readonly kind: "delete";
      readonly key: Uint8Array;
    }
  | {
      /** The key was written after it was read, and stays as it is. */
      readonly kind: "kept";
      readonly key: Uint8Array;
      /** The present pair; undefined if the key was deleted. */
      readonly pair: KeyValue | undefined;
    }
  | {
      /** The key has a lease or had one at the old revision, and stays as it is. */
      readonly kind: "skipped";
      readonly key: Uint8Array;
      /** The present pair; undefined if the key does not exist. */
      readonly pair: KeyValue | undefined;
    };

/** The number of keys with each outcome. */
export interface RevertResult {
  readonly put: number;
  readonly deleted: number;
  /** Keys that were modified concurrently and were left unchanged. */
  readonly kept: number;
  /** Keys that differ and were left unchanged because of a lease. See `includeLeased`. */
  readonly skipped: number;
}

/** The part of the client that a revert uses. */
export interface RevertStore extends Pick<KeyStore, "get" | "txn"> {
  scan(range: KeyRange, options?: ScanOptions): AsyncGenerator<KeyValue, void>;
  timeToLive(id: bigint, options?: CallOptions): Promise<TimeToLive>;
}

/** etcd accepts 128 operations in a transaction by default. */
const txnOpsMax = 100;
/** etcd takes requests of 1.5 MiB by default. A larger pair gets a transaction of its own. */
const txnBytesMax = 1 << 20;
/** Maximum memory for the changes of one call. */
const heldBytesMaxDefault = 1 << 30;
/** The overhead of a change beyond its key and value, both in memory and in a transaction. */
const changeOverheadBytes = 300;

/** A key that differs from its state at the old revision. */
interface Step {
  readonly key: Uint8Array;
  /** The key-value at the old revision, or undefined if the key did not exist. */
  readonly old: KeyValue | undefined;
  /** The old lease if it still exists. */
  readonly lease: LeaseId;
  /** The present modRevision; 0 if the key does not exist. */
  readonly readRevision: number;
}

export async function revertRange(
  store: RevertStore,
  range: KeyRange,
  options: RevertOptions,
  heldBytesMax = heldBytesMaxDefault,
): Promise<RevertResult> {
  const { dryRun = false, includeLeased = false, onChange, signal } = options;
  const revision = checkBound("revision", requiredInteger("revision", options.revision));
  const read = signal === undefined ? {} : { signal };

  const counts = { put: 0, delete: 0, kept: 0, skipped: 0 };
  const report = (change: RevertChange): void => {
    counts[change.kind]++;
    onChange?.(change);
  };

  const findLease = createLeaseFinder(store, read);
  const steps: Step[] = [];
  let heldBytes = 0;
  for await (const { old, present } of differences(
    store.scan(range, { ...read, revision }),
    store.scan(range, read),
  )) {
    const leased = includeLeased ? undefined : [present, old].find(hasLease);
    if (leased !== undefined) {
      if (!isDone({ old, lease: old?.lease ?? noLease }, present)) {
        report({
          kind: "skipped",
          key: copyBytes(leased.key),
          pair: present && copyKeyValue(present),
        });
      }
      continue;
    }

    const step = await planStep(old, present, findLease);
    if (step === undefined) continue;
    heldBytes += estimateBytes(step);
    if (heldBytes > heldBytesMax) {
      throw new CallError(
        StatusCode.resourceExhausted,
        `more than ${heldBytesMax} bytes have changed since revision ${revision}: revert smaller ranges`,
        { reason: "refused", operation: "revert" },
      );
    }
    steps.push(step);
  }

  if (dryRun) {
    for (const step of steps) report(toChange(step));
  } else {
    for (const part of splitIntoTransactions(steps)) {
      await write(part, { store, read, report });
    }
  }
  return { put: counts.put, deleted: counts.delete, kept: counts.kept, skipped: counts.skipped };
}

const hasLease = (pair: KeyValue | undefined): boolean =>
  pair !== undefined && pair.lease !== noLease;

interface Difference {
  readonly old: KeyValue | undefined;
  readonly present: KeyValue | undefined;
}

/** Pairs the keys of two sorted lists, and leaves out those that were not written in between. */
async function* differences(
  before: AsyncGenerator<KeyValue, void>,
  now: AsyncGenerator<KeyValue, void>,
): AsyncGenerator<Difference, void> {
  const next = async (pairs: AsyncGenerator<KeyValue, void>): Promise<KeyValue | undefined> =>
    (await pairs.next()).value ?? undefined;

  try {
    let old = await next(before);
    let present = await next(now);
    while (old !== undefined || present !== undefined) {
      const order = compareKeys(old, present);
      const difference = {
        old: order <= 0 ? old : undefined,
        present: order >= 0 ? present : undefined,
      };
      if (difference.old?.modRevision !== difference.present?.modRevision) yield difference;

      if (order <= 0) old = await next(before);
      if (order >= 0) present = await next(now);
    }
  } finally {
    await Promise.all([before.return(), now.return()]);
  }
}

/** A missing pair comes last. */
function compareKeys(a: KeyValue | undefined, b: KeyValue | undefined): number {
  if (a === undefined) return 1;
  return b === undefined ? -1 : compareBytes(a.key, b.key);
}

/** @returns undefined if the key has its old value and lease again. */
async function planStep(
  old: KeyValue | undefined,
  present: KeyValue | undefined,
  findLease: FindLease,
): Promise<Step | undefined> {
  const key = old?.key ?? present?.key;
  if (key === undefined) return undefined;

  const lease = await findLease(old);
  const step = { key, old, lease, readRevision: present?.modRevision ?? 0 };
  if (isDone(step, present)) return undefined;

  // The pairs of one response share memory. Without a copy, a change would keep all of it.
  return { ...step, key: copyBytes(key), old: old && copyKeyValue(old) };
}

const copyKeyValue = (pair: KeyValue): KeyValue =>
  new KeyValue({ ...pair, key: copyBytes(pair.key), value: copyBytes(pair.value) });

function isDone(
  { old, lease }: Pick<Step, "old" | "lease">,
  present: KeyValue | undefined,
): boolean {
  if (old === undefined || present === undefined) return old === present;
  return present.lease === lease && equalBytes(old.value, present.value);
}

const estimateBytes = ({ key, old }: Step): number =>
  changeOverheadBytes + 2 * key.length + (old?.value.length ?? 0);

/** Divides the steps into transactions. */
function* splitIntoTransactions(steps: readonly Step[]): Generator<readonly Step[], void> {
  let part: Step[] = [];
  let bytes = 0;
  for (const step of steps) {
    const size = estimateBytes(step);
    if (part.length === txnOpsMax || (part.length > 0 && bytes + size > txnBytesMax)) {
      yield part;
      part = [];
      bytes = 0;
    }

    part.push(step);
    bytes += size;
  }
  if (part.length > 0) yield part;
}

function toChange({ key, old, lease }: Step): RevertChange {
  if (old === undefined) return { kind: "delete", key };
  return { kind: "put", key, pair: old, lostLease: old.lease === lease ? undefined : old.lease };
}

interface WriteContext {
  readonly store: RevertStore;
  readonly read: { readonly signal?: AbortSignal };
  readonly report: (change: RevertChange) => void;
}

/** Writes the keys that are unchanged since they were read, in one transaction. */
async function write(part: readonly Step[], context: WriteContext): Promise<void> {
  const { store, read, report } = context;
  let steps = part;
  while (steps.length > 0) {
    const result = await commit(steps, context);
    if (result === undefined) {
      steps = await withoutLostLeases(steps, createLeaseFinder(store, read));
      continue;
    }
    if (result.succeeded) {
      for (const step of steps) report(toChange(step));
      return;
    }

    const unchanged: Step[] = [];
    for (const [i, step] of steps.entries()) {
      if (modRevisionIn(result.results[i]) === step.readRevision) {
        unchanged.push(step);
        continue;
      }
      const pair = await retryTransient(() => store.get(step.key, read), read.signal);
      // An attempt whose response was lost may have written it.
      report(isDone(step, pair) ? toChange(step) : { kind: "kept", key: step.key, pair });
    }
    steps = unchanged;
  }
}

/**
 * Retrying after a lost response is safe, since a successful attempt makes the comparisons false.
 * @returns undefined if a lease has ended since it was looked up.
 */
async function commit(
  steps: readonly Step[],
  { store, read }: WriteContext,
): Promise<TxnResult | undefined> {
  const txn = store
    .txn()
    .if(...steps.map(({ key, readRevision }) => compare(key).modRevision("=", readRevision)))
    .then(
      ...steps.map(({ key, old, lease }) =>
        old === undefined ? op.delete(key) : op.put(key, old.value, { lease }),
      ),
    )
    .else(...steps.map(({ key }) => op.get(key, { keysOnly: true })));

  try {
    return await retryTransient(() => txn.commit(read), read.signal);
  } catch (error) {
    if (error instanceof EtcdError && error.message === errLeaseNotFound.message) return undefined;
    throw error;
  }
}

const modRevisionIn = (result: TxnOpResult | undefined): number =>
  result?.kind === "range" ? (result.pairs[0]?.modRevision ?? 0) : 0;

/** @throws {EtcdError} NOT_FOUND if all leases exist, since the transaction would fail again. */
async function withoutLostLeases(
  steps: readonly Step[],
  findLease: FindLease,
): Promise<readonly Step[]> {
  let lost = 0;
  const found: Step[] = [];
  for (const step of steps) {
    const lease = await findLease(step.old);
    if (lease !== step.lease) lost++;
    found.push({ ...step, lease });
  }

  if (lost === 0) throw errLeaseNotFound;
  return found;
}

/** @returns the lease of the pair; noLease if it has none or its lease no longer exists. */
type FindLease = (pair: KeyValue | undefined) => Promise<LeaseId>;

/** Finds out which old leases still exist, with one request for each. */
function createLeaseFinder(store: RevertStore, read: WriteContext["read"]): FindLease {
  const found = new Map<LeaseId, LeaseId>();

  return async (pair) => {
    const lease = pair?.lease ?? noLease;
    if (lease !== noLease && !found.has(lease)) {
      const { ttl } = await retryTransient(() => store.timeToLive(lease, read), read.signal);
      found.set(lease, ttl < 0 ? noLease : lease);
    }
    return found.get(lease) ?? noLease;
  };
}
