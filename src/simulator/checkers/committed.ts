// A committed entry is on a majority of disks when it is committed, is the same on every member,
// and is in the log of every later leader.
// A leader changes the membership one step at a time, and only after a commit in its term.
import { LogIndex, type MemberId, type Term } from "../../base/brand.ts";
import type { MemberStatus } from "../../member/service.ts";
import { applyChange, decodeChange } from "../../raft/membership.ts";
import { type Entry, EntryKind, type Membership } from "../../raft/types.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import type { DurableRecord } from "../storage/durableRecord.ts";
import { hasSameContent } from "./logMatching.ts";
import { check, Violation } from "./violation.ts";

const name = "committed";

export interface MembershipParts {
  /** The initial membership. */
  readonly membership: Membership;
  /** The index after which the first members' logs begin. */
  readonly baseIndex: number;
  /** A change is committed. */
  readonly onMembership: (membership: Membership) => void;
}

/** One incarnation of a member, as of its last turn. */
interface Incarnation {
  /** The commit index up to which its entries have been checked. */
  seen: number;
  /** The term in which it led, or 0 if it did not. */
  leaderTerm: number;
}

export class Committed {
  readonly #disks: ReadonlyMap<MemberId, DurableRecord>;
  /** The committed entries after `#baseIndex`. */
  readonly #entries: Entry[] = [];
  readonly #baseIndex: number;
  readonly #incarnations = new Map<MemberId, Incarnation>();
  readonly #onMembership: (membership: Membership) => void;
  /** The membership changes that any log holds or held, once for each index that they had. */
  readonly #changes: Entry[] = [];
  #membership: Membership;

  constructor(
    disks: ReadonlyMap<MemberId, DurableRecord>,
    { membership, baseIndex, onMembership }: MembershipParts,
  ) {
    this.#disks = disks;
    this.#membership = membership;
    this.#baseIndex = baseIndex;
    this.#onMembership = onMembership;
  }

  /** The membership as of the last entry that is known to be committed. */
  get membership(): Membership {
    return this.#membership;
  }

  get entries(): readonly Entry[] {
    return this.#entries;
  }

  get count(): number {
    return this.#entries.length;
  }

  get #lastIndex(): number {
    return this.#baseIndex + this.#entries.length;
  }

  #entryAt(index: number): Entry | undefined {
    return this.#entries[index - this.#baseIndex - 1];
  }

  /** A new incarnation may have a lower commit index than the previous one. */
  onStart(id: MemberId): void {
    this.#incarnations.set(id, { seen: 0, leaderTerm: 0 });
  }

  /** Entries are being saved. A membership change takes effect at this point. */
  onSave(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.kind !== EntryKind.membership) continue;
      // A later leader may append the same change at another index.
      const isKnown = (known: Entry): boolean =>
        known.index === entry.index && hasSameContent(known, entry);
      if (!this.#changes.some(isKnown)) this.#changes.push(entry);
    }
  }

  // This runs in every turn, so it avoids closures.
  afterTurn(status: MemberStatus, log: RaftLog): void {
    const { id, commit, applied, role, term } = status;
    const incarnation = this.#incarnations.get(id);
    if (incarnation === undefined) throw new Violation(name, `m${id} has a turn before its start`);

    const ledBefore = incarnation.leaderTerm === term;
    incarnation.leaderTerm = role === "leader" ? term : 0;

    if (applied > commit) {
      throw new Violation(name, `m${id} applied ${applied}, committed ${commit}`);
    }
    const { seen } = incarnation;
    if (commit < seen) {
      throw new Violation(name, `m${id} went from commit ${seen} back to ${commit}`);
    }

    if (commit > seen && this.#checkCommit(status, log, { seen, ledBefore })) {
      incarnation.seen = commit;
    }
    if (role === "leader") this.#checkChanges(status);
  }

  /** A leader changes the membership only after a commit in its term, and one change at a time. */
  #checkChanges({ id, commit, term }: MemberStatus): void {
    let pending = 0;
    for (const change of this.#changes) {
      if (change.term === term && change.index > commit) pending++;
    }

    if (pending > 1) {
      throw new Violation(name, `m${id} has ${pending} uncommitted membership changes`);
    }
    if (pending > 0 && this.#entryAt(commit)?.term !== term) {
      throw new Violation(name, `m${id} changes the membership before a commit in term ${term}`);
    }
  }

  /** @returns false when the log does not hold what is committed. */
  #checkCommit(
    { id, commit, applied, role, term }: MemberStatus,
    log: RaftLog,
    { seen, ledBefore }: { seen: number; ledBefore: boolean },
  ): boolean {
    // A snapshot is about to replace the log, whose own entries are superseded.
    const known = this.#entryAt(commit);
    const isSuperseded = known !== undefined && applied <= seen && log.term(commit) !== known.term;
    if (commit > log.lastIndex() || isSuperseded) {
      check(commit <= this.#lastIndex, name, () => `m${id} commits ${commit} without an entry`);
      return false;
    }

    // A leader commits entries of earlier terms only through one of its own term (thesis, 3.6.2).
    const isOwn = !ledBefore || role !== "leader" || log.term(commit) === term;
    check(isOwn, name, () => `m${id} commits ${commit}@${log.term(commit)} by counting`);

    // Entries in a snapshot were already checked when other members committed them.
    const first = log.firstIndex();
    check(
      first <= this.#lastIndex + 1,
      name,
      () => `m${id} begins at ${first}, committed is ${this.#lastIndex}`,
    );

    const from = LogIndex(Math.max(seen + 1, first));
    const to = LogIndex(commit + 1);
    const entries = log.entries({ from, to, bytesMax: Number.MAX_SAFE_INTEGER });
    for (const entry of entries) this.#onCommitted(id, entry);
    return true;
  }

  /** A member could not restart from a store that is ahead of the log on its disk. */
  checkStored(id: MemberId, applied: LogIndex, term: Term): void {
    const isKept = this.#disks.get(id)?.holds(applied, term) === true;
    if (!isKept) {
      throw new Violation(name, `m${id} stored ${applied}@${term} before its log held it`);
    }
  }

  onLeader({ id, term }: MemberStatus, log: RaftLog): void {
    const last = this.#entries.at(-1);
    if (last === undefined || last.term >= term || last.index <= log.base().index) return;

    const held = log.term(last.index);
    check(
      held === last.term,
      name,
      () => `m${id} leads term ${term} without the committed ${last.index}@${last.term}`,
    );
  }

  #onCommitted(id: MemberId, entry: Entry): void {
    const { index, term } = entry;
    const known = this.#entryAt(index);
    if (known !== undefined) {
      const agrees = known.term === term && hasSameContent(known, entry);
      check(agrees, name, () => `m${id} commits ${index}@${term}, it was ${index}@${known.term}`);
      return;
    }

    check(this.#lastIndex === index - 1, name, () => `commit ${index} leaves a gap`);
    this.#entries.push(entry);
    const before = this.#membership;
    const after = entry.kind === EntryKind.membership ? afterChange(before, entry) : before;
    this.#membership = after;

    const possibleMemberships = [after, ...this.#membershipsAfter(index, after)];
    // The second voter is added by the first alone (raft/leader.ts says why that is safe).
    if (before.voters.length === 1 && after.voters.length === 2) possibleMemberships.push(before);
    const isHeld = possibleMemberships.some((membership) =>
      this.#isOnQuorum(membership, index, term),
    );
    check(
      isHeld,
      name,
      () =>
        `m${id} commits ${index}@${term} that no majority of ${describe(after)} holds on its disks`,
    );

    if (after !== before) this.#onMembership(after);
  }

  /** A leader's quorum follows the last membership change in its log, even for earlier entries. */
  #membershipsAfter(index: LogIndex, membership: Membership): readonly Membership[] {
    return this.#changes
      .filter((change) => change.index > index)
      .map((change) => afterChange(membership, change));
  }

  #isOnQuorum({ voters, outgoing }: Membership, index: LogIndex, term: Term): boolean {
    return [voters, outgoing].every((ids) => {
      const holders = ids.filter((id) => this.#disks.get(id)?.holds(index, term) === true);
      return ids.length === 0 || 2 * holders.length > ids.length;
    });
  }
}

/** An invalid change has no effect. */
function afterChange(before: Membership, { data }: Entry): Membership {
  const decoded = decodeChange(data);
  if (decoded === undefined) return before;
  const after = applyChange(before, decoded.change);
  return typeof after === "string" ? before : after;
}

const describe = ({ voters, outgoing }: Membership): string =>
  outgoing.length === 0 ? `${voters}` : `${voters} and ${outgoing}`;
