// Puts a range back as it was at an earlier revision, or undoes one revision. Everything is read
// before the first write, so that a compaction meanwhile cannot stop it halfway.
import { type LeaseId, noLease } from "../../base/brand.ts";
import { compareBytes, copyBytes, equalBytes } from "../../base/bytes.ts";
import { EtcdError, errLeaseNotFound, StatusCode } from "../../base/errors.ts";
import { WatchFilter } from "../../protocol/proto/watch.ts";
import { CallError } from "../callError.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { TimeToLive } from "../concurrency/lease.ts";
import type { CallOptions } from "../connection/channel.ts";
import { retryTransient, type WaitOptions } from "../connection/retry.ts";
import { checkBound, requiredInteger } from "../numbers.ts";
import { waitOptions } from "../options.ts";
import type { OptionsOf } from "../unknownOptions.ts";
import type { WatchEvent } from "../watch/watchEvent.ts";
import { type HistorySource, replayEvents } from "./history.ts";
import type { KeyRange } from "./requests.ts";
import { KeyValue, type RangeResult, type TxnOpResult, type TxnResult } from "./results.ts";
import { estimateHeldBytes, isMemoryShort, RevertPlan, type Step } from "./revertPlan.ts";
import type { ScanOptions } from "./scan.ts";
import type { PointInTime } from "./times.ts";
import { compare, op } from "./txn.ts";

/** Options for a revert to the revision that was current at a time. */
export interface RevertToTimeOptions extends Omit<RevertOptions, "revision"> {
  /**
   * The time to restore: a `Date`, a timestamp, or an age such as "1h". It is rounded down to a
   * full second. etcd records no times, so this does not work with it. It replaces `revision`.
   */
  readonly at: PointInTime;
}

/** Options for a revert of the changes of one revision. */
export interface RevertOneRevisionOptions extends Omit<RevertOptions, "revision"> {
  /**
   * The revision to undo. Keys that have changed since are kept. The revision before it must not
   * have been compacted. It excludes `revision` and `at`.
   */
  readonly onlyRevision: number;
}

export interface RevertOptions extends WaitOptions {
  /**
   * The revision to restore. It must not have been compacted. Required without `at` or
   * `onlyRevision`.
   */
  readonly revision: number;
  /** Whether to write nothing, and only report what would change. Default: false. */
  readonly dryRun?: boolean | undefined;
  /**
   * Whether to also revert the keys that have a lease now or had one at the revision. This can
   * delete the key of a lock that is held, and restore the key of a former holder without its
   * lease. Default: false.
   */
  readonly includeLeased?: boolean | undefined;
  /**
   * Receives the outcome for each key that differs: after its transaction, or before the first write
   * if it needs none. A dry run also calls it. Default: none.
   */
  readonly onChange?: ((change: RevertChange) => void) | undefined;
  /** Aborts the revert. Committed transactions are not rolled back. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

export const revertOptions: OptionsOf<
  RevertOptions & RevertToTimeOptions & RevertOneRevisionOptions
> = {
  at: true,
  onlyRevision: true,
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
      /** The key was written after `onlyRevision` or after it was read, and stays as it is. */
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
  /** Keys that were modified concurrently or after `onlyRevision`, and were left unchanged. */
  readonly kept: number;
  /** Keys that differ and were left unchanged because of a lease. See `includeLeased`. */
  readonly skipped: number;
}

/** The part of the client that a revert uses. */
export interface RevertStore extends Pick<KeyStore, "get" | "txn"> {
  scan(range: KeyRange, options?: ScanOptions): AsyncGenerator<KeyValue, void>;
  timeToLive(id: bigint, options?: CallOptions): Promise<TimeToLive>;
}

/** A store begins with revision 1, which has no changes. */
const firstWrittenRevision = 2;
const heldBytesMaxDefault = 1 << 30;
/** The changes may grow by this much before the memory is checked again. */
const allowanceBytes = 4 << 20;

/** What a revert has to compare. */
interface Target {
  /** The revision whose values are restored. */
  readonly revision: number;
  readonly differences: AsyncIterable<Difference>;
  /** Marks the steps whose keys have changed without a trace in the present state. */
  readonly markOutdated?: (plan: RevertPlan) => Promise<void>;
}

export async function revertRange(
  store: RevertStore,
  range: KeyRange,
  options: RevertOptions,
  heldBytesMax = heldBytesMaxDefault,
): Promise<RevertResult> {
  const revision = checkBound("revision", requiredInteger("revision", options.revision));
  const read = readOptionsOf(options);
  const before = store.scan(range, { ...read, revision });
  const target = { revision, differences: differences(before, store.scan(range, read)) };
  return await revert(store, target, options, heldBytesMax);
}

export async function revertOneRevision(
  source: HistorySource & { readonly store: RevertStore },
  range: KeyRange,
  options: RevertOneRevisionOptions & Partial<RevertOptions & RevertToTimeOptions>,
): Promise<RevertResult> {
  if ((options.revision ?? options.at ?? undefined) !== undefined) {
    throw new TypeError("onlyRevision must not be combined with revision or at");
  }

  const { store } = source;
  const given = requiredInteger("onlyRevision", options.onlyRevision);
  const undone = checkBound("onlyRevision", given, firstWrittenRevision);
  const read = readOptionsOf(options);
  const changes = differences(
    store.scan(range, { ...read, revision: undone - 1 }),
    store.scan(range, { ...read, revision: undone, keysOnly: true }),
  );

  const target: Target = {
    revision: undone - 1,
    differences: withPresentPairs(changes, store.scan(range, read)),
    markOutdated: (plan) => markDeletedAgain(source, { range, undone, plan, read }),
  };
  return await revert(store, target, options, heldBytesMaxDefault);
}

const readOptionsOf = ({ signal }: WaitOptions): WriteContext["read"] =>
  signal === undefined ? {} : { signal };

async function revert(
  store: RevertStore,
  target: Target,
  options: Omit<RevertOptions, "revision">,
  heldBytesMax: number,
): Promise<RevertResult> {
  const { dryRun = false, includeLeased = false, onChange } = options;
  const read = readOptionsOf(options);

  const counts = { put: 0, delete: 0, kept: 0, skipped: 0 };
  const report = (change: RevertChange): void => {
    counts[change.kind]++;
    onChange?.(change);
  };

  const findLease = createLeaseFinder(store, read);
  const plan = new RevertPlan();
  let heldBytes = 0;
  let allowedBytes = Math.min(heldBytesMax, allowanceBytes);
  for await (const { old, present, hasChangedSince } of target.differences) {
    const key = old?.key ?? present?.key;
    if (key === undefined) continue;

    const isSkipped = !includeLeased && !hasChangedSince && (hasLease(present) || hasLease(old));
    const oldLease = old?.lease ?? noLease;
    const lease = isSkipped || oldLease === noLease ? oldLease : await findLease(old);
    const step = { key, old, lease, readRevision: present?.modRevision ?? 0 };
    if (isDone(step, present)) continue;

    // A key that stays as it is counts too, because the caller may keep a list.
    const isLeft = isSkipped || hasChangedSince;
    heldBytes += estimateHeldBytes(key, isLeft ? undefined : old?.value);
    if (heldBytes > allowedBytes && !isMemoryShort()) {
      allowedBytes = Math.min(heldBytesMax, heldBytes + allowanceBytes);
    }
    if (heldBytes > allowedBytes) {
      throw new CallError(
        StatusCode.resourceExhausted,
        `more than ${allowedBytes} bytes have changed since revision ${target.revision}, which is too much to hold in memory: revert smaller ranges`,
        { reason: "refused", operation: "revert" },
      );
    }

    if (isLeft) {
      // The pairs of one response share memory. Without a copy, a change would keep all of it.
      const pair = present && copyKeyValue(present);
      report({ kind: isSkipped ? "skipped" : "kept", key: copyBytes(key), pair });
    } else {
      plan.add(step);
    }
  }

  await target.markOutdated?.(plan);
  for (const key of plan.outdatedKeys()) report({ kind: "kept", key, pair: undefined });

  for (const steps of plan.takeTransactions()) {
    if (dryRun) {
      for (const step of steps) report(toChange(step));
    } else {
      await write(steps, { store, read, report });
    }
  }
  return { put: counts.put, deleted: counts.delete, kept: counts.kept, skipped: counts.skipped };
}

const hasLease = (pair: KeyValue | undefined): boolean =>
  pair !== undefined && pair.lease !== noLease;

interface Difference {
  readonly old: KeyValue | undefined;
  readonly present: KeyValue | undefined;
  /** Whether the key was written after the revision that is undone. */
  readonly hasChangedSince?: boolean;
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

/** Takes the changes of one revision, and replaces the pairs that it wrote by the present ones. */
async function* withPresentPairs(
  changes: AsyncIterable<Difference>,
  now: AsyncGenerator<KeyValue, void>,
): AsyncGenerator<Difference, void> {
  try {
    let next: IteratorResult<KeyValue, void> | undefined;
    for await (const { old, present: written } of changes) {
      next ??= await now.next();
      while (!next.done && compareKeys(next.value, old ?? written) < 0) next = await now.next();

      const found = next.done ? undefined : next.value;
      const present = compareKeys(found, old ?? written) === 0 ? found : undefined;
      yield { old, present, hasChangedSince: present?.modRevision !== written?.modRevision };
    }
  } finally {
    await now.return();
  }
}

interface Undo extends Pick<WriteContext, "read"> {
  readonly range: KeyRange;
  readonly undone: number;
  readonly plan: RevertPlan;
}

/** Only the history shows that a missing key was created and deleted again after the revision. */
async function markDeletedAgain(
  source: HistorySource,
  { range, undone, plan, read }: Undo,
): Promise<void> {
  const key = plan.firstMissingKey;
  if (key === undefined) return;

  const readHead = (): Promise<RangeResult> =>
    source.store.getAll(key, { ...read, countOnly: true });
  const { revision: to } = (await retryTransient(readHead, read.signal)).header;
  if (to === undone) return;

  const replay = { range, filters: [WatchFilter.noPut], from: undone + 1, to, ...read };
  const onDeleted = ({ pair }: WatchEvent): void => plan.outdateIfMissing(pair.key);
  await retryTransient(
    () => replayEvents(source, { ...replay, endsWithEvent: false }, onDeleted),
    read.signal,
  );
}

/** A missing pair comes last. */
function compareKeys(a: KeyValue | undefined, b: KeyValue | undefined): number {
  if (a === undefined) return 1;
  return b === undefined ? -1 : compareBytes(a.key, b.key);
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
