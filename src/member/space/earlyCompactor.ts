// Compacts the oldest history when the store nears a limit or a prefix nears its quota, but keeps
// what the setting retention-min requires. Every member records its revisions for that.
// compactionPolicy.ts decides.

import { type EtcdError, errCompacted } from "../../base/errors.ts";
import type { Task } from "../../base/task.ts";
import { type Retention, retention } from "../../protocol/config/values.ts";
import { prefixText } from "../../state/config/quotaChecks.ts";
import type { PrefixQuota } from "../../state/mvcc/prefixQuotas.ts";
import type { ClockMonitor } from "../clockMonitor.ts";
import type { MemberContext } from "../context.ts";
import { logTexts } from "../logTexts.ts";
import type { Job } from "../scheduler.ts";
import {
  type Demand,
  demandsCompaction,
  type Floors,
  initialPace,
  lowerFloors,
  pauseCompactions,
  planCompaction,
} from "./compactionPolicy.ts";
import { MinimumMonitor } from "./minimumMonitor.ts";
import { samplesPerMinimum } from "./minimumPolicy.ts";
import type { Space } from "./space.ts";
import { isPrefixShort } from "./spaceLimits.ts";

const keysPerStep = 256;

export interface EarlyCompactorParts {
  readonly space: Pick<Space, "plan" | "stoppingLimit">;
  readonly clocks: ClockMonitor;
  /** Waits until the state is as new as the leader's. `isCurrent` is false if that has failed. */
  readonly catchUp: (done: (isCurrent: boolean) => void) => void;
  readonly compact: (revision: number, done: (error: EtcdError | undefined) => void) => void;
}

export class EarlyCompactor {
  readonly monitor: MinimumMonitor;
  readonly #minimum: Retention;
  readonly #context: MemberContext;
  readonly #parts: EarlyCompactorParts;

  /** The applied revision over time, oldest first. Only the first can be older than the minimum. */
  readonly #samples: { readonly ms: number; readonly revision: number }[] = [];
  /** The prefixes that are nearly full and have history, as of the last tick. */
  #fullPrefixes: readonly PrefixQuota[] = [];
  /** The `revisionMin` of prefixes. It is valid until their next count. */
  readonly #searched = new WeakMap<PrefixQuota, { epoch: number; revisionMin: number }>();
  readonly #search: Job;

  #floors: Floors = {};
  #pace = initialPace;
  #isCompacting = false;

  constructor(minimum: Retention, context: MemberContext, parts: EarlyCompactorParts) {
    this.#minimum = minimum;
    this.#context = context;
    this.#parts = parts;
    this.monitor = new MinimumMonitor(minimum, context, parts.space);
    this.#search = context.scheduler.job(() => this.#searchPrefixes());
  }

  tick(): void {
    const { ports, raft, state } = this.#context;
    this.#fullPrefixes =
      raft.role === "leader" ? state.current.store.quotas.all.filter(isPrefixShort) : [];
    if (this.#fullPrefixes.some((quota) => this.#needsSearch(quota))) this.#search.start();
    this.check();
    this.monitor.tick(this.#fullPrefixes, () => this.#allowedRevision(ports.clock.nowMs()));
  }

  /**
   * Call it when the store has changed.
   * @param isCurrent whether a follower has just caught up with the leader.
   */
  check(isCurrent = false): void {
    const { identity, ports, raft, state, spaceRules } = this.#context;
    const { store } = state.current;
    const nowMs = ports.clock.nowMs();
    this.#sample(nowMs);
    if (this.#isCompacting || !store.compactionSettled) return;
    if (!raft.membership.voters.includes(identity.id)) return;

    const oldestRevision = Math.max(1, store.compactedRevision);
    const limitDemands = this.#observeLimits(oldestRevision);
    if (limitDemands.length === 0 && this.#fullPrefixes.length === 0) {
      this.#pace = initialPace;
      return;
    }

    const { step, pace, floors } = planCompaction(spaceRules, {
      demands: [...limitDemands, ...this.#listPrefixDemands(oldestRevision)],
      oldestRevision,
      allowedRevision: this.#allowedRevision(nowMs),
      revision: store.revision,
      nowMs,
      isCurrent: isCurrent || raft.role === "leader",
      pace: this.#pace,
      floors: this.#floors,
    });
    this.#pace = pace;
    this.#floors = floors;
    if (step === "catchUp") this.#catchUp();
    else if (step !== "wait") this.#compact(step.revision, step.demand);
  }

  #observeLimits(oldestRevision: number): readonly Demand[] {
    const limits = this.#parts.space.plan.historyLimits;
    const isLeader = this.#context.raft.role === "leader";
    const floors = lowerFloors(this.#floors, limits);
    this.#floors = floors;
    return limits
      .filter((limit) => demandsCompaction(limit, { floors, isLeader }))
      .map(({ name: limit, bytes: quota, usedBytes: used }) => ({
        limit,
        quota,
        used,
        revisionMin: oldestRevision + 1,
      }));
  }

  #listPrefixDemands(oldestRevision: number): readonly Demand[] {
    return this.#fullPrefixes.flatMap((quota) => {
      const { prefix, bytesMax, usedBytes: used, staleEpoch } = quota;
      const found = this.#searched.get(quota);
      if (found?.epoch !== staleEpoch || found.revisionMin <= oldestRevision) return [];
      return { prefix, quota: bytesMax, used, revisionMin: found.revisionMin };
    });
  }

  #catchUp(): void {
    this.#isCompacting = true;
    this.#parts.catchUp((hasCaughtUp) => {
      this.#isCompacting = false;
      if (hasCaughtUp) this.check(true);
    });
  }

  #needsSearch(quota: PrefixQuota): boolean {
    const { compactionSettled } = this.#context.state.current.store;
    return (
      compactionSettled && quota.isCounted && this.#searched.get(quota)?.epoch !== quota.staleEpoch
    );
  }

  *#searchPrefixes(): Task {
    const { store } = this.#context.state.current;
    for (const quota of this.#fullPrefixes.filter((one) => this.#needsSearch(one))) {
      const epoch = quota.staleEpoch;
      const search = store.quotas.firstObsolete(quota, keysPerStep);
      const revisionMin = yield* this.#context.scheduler.fill(search);
      this.#searched.set(quota, { epoch, revisionMin });
    }
  }

  #sample(nowMs: number): void {
    if (this.#minimum.mode !== "periodic") return;

    const { periodMs } = this.#minimum;
    const samples = this.#samples;
    const last = samples.at(-1);
    if (last === undefined || nowMs - last.ms >= periodMs / samplesPerMinimum) {
      samples.push({ ms: nowMs, revision: this.#context.state.current.revision });
    }
    while (samples[1] !== undefined && nowMs - samples[1].ms >= periodMs) samples.shift();
  }

  /** The highest revision that may be compacted; 0 if there is none. */
  #allowedRevision(nowMs: number): number {
    const { state } = this.#context;
    if (this.#minimum.mode === "revision") return state.current.revision - this.#minimum.revisions;

    const { periodMs } = this.#minimum;
    const [first = { ms: nowMs, revision: 0 }] = this.#samples;
    if (nowMs - first.ms >= periodMs) return first.revision;
    // A wall clock can be wrong, so it decides only about revisions before the first sample.
    return Math.min(this.#parts.clocks.revisionOlderThan(periodMs), first.revision);
  }

  #compact(revision: number, demand: Demand): void {
    const { ports, counters, spaceRules } = this.#context;
    const { limit, quota, used } = demand;
    const minimum = retention.format(this.#minimum);
    const fields = { revision, limit: limit ?? "quota", quota, used, "retention-min": minimum };

    this.#isCompacting = true;
    ports.log.warn(describeDemand(demand), fields);
    this.#parts.compact(revision, (error) => {
      this.#isCompacting = false;
      if (error === undefined) {
        counters.earlyCompactions++;
      } else if (error !== errCompacted) {
        this.#pace = pauseCompactions(spaceRules, this.#pace, demand, ports.clock.nowMs());
        ports.log.warn("failed to compact history early", { revision, error: error.message });
      }
    });
  }
}

function describeDemand({ prefix, limit }: Demand): string {
  if (prefix !== undefined) {
    return `${logTexts.earlyCompactionForPrefix} ${prefixText(prefix)} is near its quota`;
  }
  return limit === "quota" ? logTexts.earlyCompaction : logTexts.earlyCompactionForSpace;
}
