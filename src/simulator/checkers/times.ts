// The time of a revision matches the leader's wall clock when it appended the write. It is the same
// on all members, also after restarts and snapshots, and a lookup never contradicts it.
import type { MemberId } from "../../base/brand.ts";
import type { RaftStatus } from "../../raft/ready.ts";
import { timestampIntervalMs } from "../../raft/timestamp.ts";
import type { Applier } from "../../state/apply/applier.ts";
import { lookUpTime, seriesMax } from "../../state/apply/revisionTimes.ts";
import { clockSkewMsMax } from "../../state/apply/spanSeries.ts";
import { check, Violation } from "./violation.ts";

const name = "times";
/** This exceeds the duration of a run plus the ordinary clock skew. */
const farAheadMs = 3_600_000;

export class TimeChecker {
  readonly #onMark: (mark: string) => void;
  /** For each term, what the leader's clock showed for the entries after `lastIndex`. */
  readonly #appends = new Map<number, { readonly lastIndex: number; readonly wallMs: number }[]>();
  /** For each revision, the leader's clock and the time that the first member reported. */
  readonly #revisions: { readonly wallMs: number; reported?: { timeMs: number | undefined } }[] =
    [];
  readonly #checkedRevisions = new Map<MemberId, number>();

  constructor(onMark: (mark: string) => void) {
    this.#onMark = onMark;
  }

  /** A leader reads its wall clock to append proposals. */
  onAppend({ term, lastIndex }: RaftStatus, wallMs: number): void {
    const appends = this.#appends.get(term) ?? [];
    this.#appends.set(term, appends);
    appends.push({ lastIndex, wallMs });
  }

  /** Call it while the entry that creates the revision is being applied. */
  onRevision(revision: number, { applied, appliedTerm }: Applier): void {
    const append = this.#appends.get(appliedTerm)?.findLast(({ lastIndex }) => lastIndex < applied);
    check(append !== undefined, name, () => `entry ${applied} was appended without a clock`);
    this.#revisions[revision] ??= { wallMs: append.wallMs };
  }

  /** The member continues with a state from its store or from a snapshot. */
  onState(id: MemberId, applier: Applier): void {
    this.#checkedRevisions.delete(id);
    this.afterTurn(id, applier);
  }

  afterTurn(id: MemberId, applier: Applier): void {
    const checked = this.#checkedRevisions.get(id) ?? 1;
    const { revision: last, compactedRevision } = applier.store;
    if (checked === last) return;

    this.#checkedRevisions.set(id, last);
    for (let revision = Math.max(checked + 1, compactedRevision); revision <= last; revision++) {
      this.#checkRevision(id, applier, revision);
    }
  }

  #checkRevision(id: MemberId, applier: Applier, revision: number): void {
    const known = this.#revisions[revision];
    if (known === undefined) return;

    const { wallMs, reported } = known;
    const timeMs = applier.revisionTimes.timeOf(revision);
    const claim = (): string => `m${id} dates revision ${revision} of ${wallMs} at ${timeMs}`;
    if (reported !== undefined) {
      check(timeMs === reported.timeMs, name, () => `${claim()}, earlier at ${reported.timeMs}`);
      return;
    }

    known.reported = { timeMs };
    if (timeMs === undefined) {
      const laterCount = this.#revisions.filter((other) => other.wallMs > wallMs).length;
      check(laterCount >= seriesMax, name, () => `${claim()}, although a series is free`);
      return;
    }

    const isExact = timeMs > wallMs - timestampIntervalMs && timeMs <= wallMs + clockSkewMsMax;
    check(isExact, name, claim);
    if (timeMs > wallMs) this.#onMark("time.raised");

    const previousMs = applier.revisionTimes.timeOf(revision - 1) ?? 0;
    if (timeMs === previousMs) return;

    const earlier = lookUpTime(applier, wallMs - timestampIntervalMs, wallMs);
    const isExcluded = earlier.kind !== "found" || earlier.revision < revision;
    check(isExcluded, name, () => `${claim()}, and includes it a second earlier`);
    this.#checkLookup(applier, timeMs, wallMs);
    if (previousMs > wallMs + farAheadMs) this.#checkRecovery(applier, revision, timeMs);
  }

  /** A lookup finds a revision only if no plausible time contradicts it. */
  #checkLookup(applier: Applier, timeMs: number, wallMs: number): void {
    const nowMs = wallMs + farAheadMs;
    const lookup = lookUpTime(applier, timeMs, nowMs);
    if (lookup.kind === "conflict") this.#onMark("time.conflict");
    if (lookup.kind !== "found") return;

    const { revision: last, compactedRevision } = applier.store;
    for (let revision = Math.max(2, compactedRevision); revision <= last; revision++) {
      const datedMs = applier.revisionTimes.timeOf(revision);
      if (datedMs === undefined || datedMs > nowMs) continue;

      const isOldEnough = datedMs <= timeMs;
      const isIncluded = revision <= lookup.revision;
      if (isOldEnough === isIncluded) continue;
      throw new Violation(
        name,
        `${timeMs} selects ${lookup.revision}, but ${revision} has ${datedMs}`,
      );
    }
  }

  /** Times from a clock that was far ahead do not disturb those after its correction. */
  #checkRecovery(applier: Applier, revision: number, timeMs: number): void {
    const lookup = lookUpTime(applier, timeMs, timeMs);
    const isFound = lookup.kind === "found" && lookup.revision >= revision;
    if (isFound) this.#onMark("time.recovered");

    const isSkewed = lookup.kind === "conflict" && lookup.earlier.timeMs < timeMs + farAheadMs;
    check(isFound || isSkewed, name, () => `revision ${revision} is ${lookup.kind} at its time`);
  }
}
