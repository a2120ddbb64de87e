// Keeps the use of quotas current. The leader counts the prefixes that are new or were compacted,
// in the background, and proposes the results.
//
// The index lacks the sizes of rows, so a compaction only marks the quotas that have history. The
// leader proposes their corrections once it has removed the compacted rows.
import type { EtcdError } from "../../base/errors.ts";
import type { Task } from "../../base/task.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { countQuota, type QuotaCount, quotaCounts } from "../../state/config/quotaCounts.ts";
import type { PrefixQuota } from "../../state/mvcc/prefixQuotas.ts";
import { defaultReadBounds, shortenStep } from "../../state/read/readBounds.ts";
import type { MemberContext } from "../context.ts";
import type { Job } from "../scheduler.ts";

/** Results are proposed in groups, which are limited by their rows and by their quotas. */
const groupRowsMax = 10_000;
const groupQuotasMax = 500;
/** Longest time for which a request waits for the counts. */
const waitMsMax = 2_000;
/** Further requests do not wait. */
const waitersMax = 10_000;

type ProposeCounts = (body: Uint8Array, done: (error: EtcdError | undefined) => void) => void;

export class QuotaCounter {
  readonly #context: MemberContext;
  readonly #propose: ProposeCounts;
  readonly #job: Job;
  /** The waiting requests, oldest first. */
  readonly #waiters: { readonly untilTick: number; readonly done: () => void }[] = [];
  /** The epoch up to which all quotas are known to be counted. */
  #countedEpoch = 0;

  constructor(context: MemberContext, propose: ProposeCounts) {
    this.#context = context;
    this.#propose = propose;
    this.#job = context.scheduler.job(() => this.#countAll());
    context.state.onReplaced(() => {
      this.#job.cancel();
      this.#countedEpoch = 0;
    });
  }

  /** Calls back, perhaps within the call, when all quotas are counted or after `waitMsMax`. */
  whenCounted(done: () => void): void {
    const { settings, ports, turns } = this.#context;
    if (this.#isCounted() || this.#waiters.length >= waitersMax) {
      done();
    } else {
      this.#waiters.push({ untilTick: turns.tickCount + waitMsMax / settings.timing.tickMs, done });
      ports.requestTurn();
    }
  }

  /**
   * Call it in ticks, and after commands that may need or contain a count.
   * @returns whether requests wait.
   */
  update(): boolean {
    const { raft, turns } = this.#context;
    const isCounted = this.#isCounted();
    if (isCounted || raft.role !== "leader") this.#job.cancel();
    else this.#job.start();

    while (this.#waiters[0] && (isCounted || this.#waiters[0].untilTick <= turns.tickCount)) {
      this.#waiters.shift()?.done();
    }
    return this.#waiters.length > 0;
  }

  stop(): void {
    for (const { done } of this.#waiters.splice(0)) done();
  }

  #isCounted(): boolean {
    const { epoch, all } = this.#context.state.current.store.quotas;
    if (epoch > this.#countedEpoch && all.every((one) => one.isCounted)) this.#countedEpoch = epoch;
    return epoch === this.#countedEpoch;
  }

  /** Makes one pass, small prefixes first. The next tick starts another one if necessary. */
  *#countAll(): Task {
    const { settings, limits, state, scheduler } = this.#context;
    const { store } = state.current;
    const { step } = settings.thresholds.readBounds ?? defaultReadBounds;
    const bounds = { ...shortenStep(step), batchRows: limits.scanRows };
    const uncounted = store.quotas.all.filter(({ isCounted }) => !isCounted);

    for (const group of groupBySize(uncounted)) {
      const counts: QuotaCount[] = [];
      for (const quota of group) {
        counts.push(yield* scheduler.fill(countQuota(store, quota, bounds)));
      }

      // A prefix may use its space again only when the compacted rows have left the store.
      const { compactedRevision } = store;
      yield () => store.sweptRevision >= compactedRevision;

      const body = quotaCounts.encode(new Writer(), { counts });
      const error = yield* scheduler.callback<EtcdError | undefined>((done) =>
        this.#propose(body, done),
      );
      if (error !== undefined) return;
    }
  }
}

const estimateRows = ({ rows, keys }: PrefixQuota): number => Math.max(rows, keys);

function groupBySize(quotas: readonly PrefixQuota[]): readonly (readonly PrefixQuota[])[] {
  const groups: PrefixQuota[][] = [];
  let rows = 0;
  for (const quota of quotas.toSorted((a, b) => estimateRows(a) - estimateRows(b))) {
    const group = groups.at(-1);
    rows += estimateRows(quota);
    if (group && rows <= groupRowsMax && group.length < groupQuotasMax) {
      group.push(quota);
    } else {
      groups.push([quota]);
      rows = estimateRows(quota);
    }
  }
  return groups;
}
