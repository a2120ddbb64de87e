// Gathers the facts for spacePolicy.ts, and predicts when each limit will be reached.

import { AlarmKind } from "../../protocol/proto/maintenanceCodec.ts";
import type { MemberContext } from "../context.ts";
import type { StoreSpace } from "../store/storeMaintenance.ts";
import type { DiskLimit } from "./diskLimit.ts";
import { Growth, sampleIntervalMs } from "./growth.ts";
import type { IndexLimit } from "./indexLimit.ts";
import {
  isPrefixShort,
  isReached,
  limitTexts,
  needsCompaction,
  type SpaceLimit,
  type SpaceLimitName,
} from "./spaceLimits.ts";
import { isReserveTaken, planSpace, type SpaceFacts, type SpacePlan } from "./spacePolicy.ts";

/** How long before a limit is reached a warning is logged. */
const forecastSec = 3_600;

export interface SpaceForecast extends SpaceLimit {
  /** Seconds until the limit is reached at the current rate; Infinity if it will not be. */
  readonly secondsLeft: number;
}

interface SpaceParts {
  readonly memory: IndexLimit;
  readonly disk: DiskLimit;
}

export class Space implements StoreSpace {
  readonly #context: MemberContext;
  readonly #parts: SpaceParts;
  readonly #growths: Readonly<Record<SpaceLimitName, Growth>> = {
    quota: new Growth(),
    index: new Growth(),
    disk: new Growth(),
    memory: new Growth(),
  };
  #sampledMs = -Infinity;
  /** The compacted revision, and when this member first saw it. */
  #compacted: { readonly revision: number; readonly sinceMs: number } | undefined;
  /** The last result of `mayBeShort`, and the applied index for which it holds. */
  #lastCheck = { applied: -1, mayBeShort: false };

  constructor(context: MemberContext, parts: SpaceParts) {
    this.#context = context;
    this.#parts = parts;
  }

  get #facts(): SpaceFacts {
    const { ports, effective, state } = this.#context;
    const { memory, disk } = this.#parts;
    return {
      usedBytes: disk.usedBytes,
      unwrittenBytes: state.current.unflushedBytes,
      quotaBytes: effective.quotaBytes,
      index: memory.limit,
      disk: ports.disk && disk.facts,
      isExhausted: this.isExhausted,
    };
  }

  get plan(): SpacePlan {
    return planSpace(this.#context.spaceRules, this.#facts);
  }

  /** Those limits that are finite, beginning with the one that will be reached first. */
  get forecasts(): readonly SpaceForecast[] {
    const { disk } = this.#parts;
    const forecasts = this.plan.limits
      .filter(({ bytes }) => Number.isFinite(bytes))
      .map(({ name, bytes, usedBytes }) => {
        // The stores on one disk grow at the same rate.
        const stores = name === "disk" ? disk.sharingMembers.length : 1;
        const secondsLeft = this.#growths[name].secondsUntil(bytes) / stores;
        return { name, bytes, usedBytes, secondsLeft };
      });
    return forecasts.sort((a, b) => a.secondsLeft - b.secondsLeft);
  }

  /** Whether history will be compacted early before the first limit is reached. */
  get expectsEarlyCompaction(): boolean {
    const { identity, raft, state } = this.#context;
    if (state.current.config.values.retentionMin === undefined) return false;

    // A learner does not compact for its own memory or disk.
    const isVoter = raft.membership.voters.includes(identity.id);
    const { forecasts } = this;
    const horizonSec = Math.max(forecastSec, forecasts[0]?.secondsLeft ?? 0);
    return forecasts
      .filter(({ secondsLeft }) => secondsLeft <= horizonSec)
      .every((limit) => (isVoter || limit.name === "quota") && !needsCompaction(limit));
  }

  /** The time since the last compaction, or since this member started. */
  get uncompactedSec(): number {
    const { ports, state } = this.#context;
    if (this.#compacted?.revision !== state.current.store.compactedRevision) return 0;
    return (ports.clock.nowMs() - this.#compacted.sinceMs) / 1_000;
  }

  /** Whether free pages in the store would not return the reserve of the disk. */
  get isDiskReserveTaken(): boolean {
    const { disk } = this.#parts;
    return disk.isReached && isReserveTaken(this.#context.spaceRules, disk.facts, disk.usedBytes);
  }

  /** This member's limit at which the writes have stopped, if a compaction could end that. */
  get stoppingLimit(): SpaceLimit | undefined {
    if (!this.isExhausted) return undefined;

    const { memory, disk } = this.#parts;
    const hasAlarm = this.#context.state.current.alarms.isOutOfSpace;
    return this.plan.limits.find((limit) => {
      if (limit.name === "quota") return hasAlarm && isReached(limit, true);
      if (limit.name === "index") return memory.isAlarmed;
      return disk.rejectsWrites && disk.isReached && !this.isDiskReserveTaken;
    });
  }

  /** Whether history takes space that is needed. */
  get isShort(): boolean {
    return this.plan.isShort || this.#isPrefixShort;
  }

  /** The result is cached: the writer asks in every turn, and there may be thousands of prefixes. */
  get mayBeShort(): boolean {
    const { applied } = this.#context.state.current;
    if (applied !== this.#lastCheck.applied) {
      this.#lastCheck = { applied, mayBeShort: !this.plan.mayPostpone || this.#isPrefixShort };
    }
    return this.#lastCheck.mayBeShort;
  }

  get isExhausted(): boolean {
    const { alarms } = this.#context.state.current;
    return alarms.list(AlarmKind.noSpace).length > 0 || this.#parts.disk.rejectsWrites;
  }

  tick(): void {
    const { ports, rateLimitedLog, state } = this.#context;
    const nowMs = ports.clock.nowMs();
    const revision = state.current.store.compactedRevision;
    if (revision !== this.#compacted?.revision) this.#compacted = { revision, sinceMs: nowMs };
    if (nowMs - this.#sampledMs < sampleIntervalMs) return;

    this.#sampledMs = nowMs;
    for (const { name, usedBytes } of this.plan.limits) this.#growths[name].note(nowMs, usedBytes);

    const [first] = this.forecasts;
    if (first === undefined || first.secondsLeft > forecastSec || first.secondsLeft === 0) return;
    if (this.expectsEarlyCompaction) return;

    const message = `at this rate the database reaches ${limitTexts[first.name]} within the hour`;
    rateLimitedLog.warn("forecast", message, {
      in: `${Math.ceil(first.secondsLeft / 60)}m`,
      [first.name === "quota" ? "quota" : "limit"]: first.bytes,
      used: first.usedBytes,
    });
  }

  get #isPrefixShort(): boolean {
    return this.#context.state.current.store.quotas.all.some(isPrefixShort);
  }
}
