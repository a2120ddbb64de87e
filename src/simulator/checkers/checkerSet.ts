// The checkers of one run, and the routing of events to them.

import type { MemberId } from "../../base/brand.ts";
import type { MemberStatus } from "../../member/service.ts";
import { everyMember } from "../../raft/membership.ts";
import type { Membership } from "../../raft/types.ts";
import type { Applier } from "../../state/apply/applier.ts";
import type { LogWrite, RaftLog } from "../../storage/wal/log.ts";
import type { EventQueue } from "../eventQueue.ts";
import type { DurableRecord } from "../storage/durableRecord.ts";
import { changesAt } from "./changes.ts";
import { Committed, type MembershipParts } from "./committed.ts";
import { checkCopies } from "./copies.ts";
import { CounterChecker } from "./counters.ts";
import { checkSent } from "./durability.ts";
import { EqualState } from "./equalState.ts";
import { History } from "./history.ts";
import { HistoryIdChecker } from "./historyId.ts";
import { LateWrites } from "./lateWrites.ts";
import { LeaseChecker } from "./leases.ts";
import { LockChecker } from "./locks.ts";
import { LogMatching } from "./logMatching.ts";
import { OneLeader } from "./oneLeader.ts";
import { PermissionChecker } from "./permissions.ts";
import { QuotaLimits } from "./quotas.ts";
import { ResponseChecker } from "./responses.ts";
import { Serializable } from "./serializable.ts";
import { ServedData } from "./servedData.ts";
import { TimeChecker } from "./times.ts";
import { check } from "./violation.ts";
import { WatchChecker } from "./watches.ts";
import { Writes } from "./writes.ts";

export interface CheckerSetParts extends MembershipParts {
  readonly driftMax: number;
  /** Counts a coverage mark. */
  readonly onMark: (mark: string) => void;
  /** A member became the leader of a new term. */
  readonly onLeader: (id: MemberId) => void;
}

export class CheckerSet {
  onLargeDeletion: (id: MemberId) => void = () => {};

  readonly history: History;
  readonly writes = new Writes();
  readonly responses: ResponseChecker;
  readonly serializable: Serializable;
  readonly servedData: ServedData;
  readonly watches: WatchChecker;
  readonly leases: LeaseChecker;
  readonly counters: CounterChecker;
  readonly locks = new LockChecker();
  readonly lateWrites = new LateWrites();
  readonly permissions = new PermissionChecker();
  readonly times: TimeChecker;

  readonly #disks: ReadonlyMap<MemberId, DurableRecord>;
  readonly #oneLeader = new OneLeader();
  readonly #logMatching = new LogMatching();
  readonly #committed: Committed;
  readonly #quotaLimits = new QuotaLimits();
  readonly #equalState = new EqualState();
  readonly #historyId = new HistoryIdChecker();
  readonly #onLeader: (id: MemberId) => void;
  readonly #onMark: (mark: string) => void;

  constructor(
    queue: EventQueue,
    disks: ReadonlyMap<MemberId, DurableRecord>,
    { driftMax, onLeader, onMark, ...membership }: CheckerSetParts,
  ) {
    this.#onLeader = onLeader;
    this.#onMark = onMark;

    this.servedData = new ServedData(onMark);
    this.times = new TimeChecker(onMark);
    this.leases = new LeaseChecker(() => queue.nowUs, driftMax);

    this.history = new History((revision, all) => {
      const changes = checkCopies(revision, all);
      if (changes.length === 0) return;

      if (this.leases.owns(changes)) this.leases.onRevision(revision, changes);
      else if (this.permissions.owns(changes)) this.permissions.onRevision(changes);
      else if (this.locks.owns(changes)) this.locks.onRevision(revision, changes);
      else if (this.lateWrites.owns(changes)) this.lateWrites.onRevision(changes);
      else if (this.counters.owns(changes)) this.counters.onRevision(revision, changes);
      else this.writes.onRevision(revision, changes, queue.nowUs);
    });

    this.counters = new CounterChecker(this.history, () => queue.nowUs, driftMax);
    this.responses = new ResponseChecker(this.history, this.writes);
    this.serializable = new Serializable(this.responses);
    this.watches = new WatchChecker(this.history);
    this.#disks = disks;
    this.#committed = new Committed(disks, membership);
  }

  /** Call it once every member has applied all committed entries. */
  finish(): void {
    this.writes.finish();
    this.permissions.finish(this.#committed.entries);
  }

  /** The number of entries that are known to be committed. */
  get committedCount(): number {
    return this.#committed.count;
  }

  /** The last committed membership. */
  get membership(): Membership {
    return this.#committed.membership;
  }

  /** The member reports that it was removed. */
  onRemoved(id: MemberId): void {
    const isMember = everyMember(this.membership).includes(id);
    check(!isMember, "membership", () => `m${id} says that it was removed`);
  }

  onStart(id: MemberId, applier: Applier): void {
    this.#committed.onStart(id);
    this.serializable.onStart(id);
    this.onState(id, applier);
  }

  /** The member continues with this state, from its own store or from a snapshot. */
  onState(id: MemberId, applier: Applier): void {
    this.history.onStart(id, applier.revision);
    this.#compareStates(id, applier);
    this.times.onState(id, applier);

    applier.store.listen({
      onChanges: (revision, changes) => {
        this.times.onRevision(revision, applier);
        this.history.onChanges(id, revision, changes);
      },
      onLongChange: (revision) => {
        this.times.onRevision(revision, applier);
        this.history.onChanges(id, revision, changesAt(applier.store, revision));
        this.onLargeDeletion(id);
      },
      onRaised: (revision) => {
        this.#onMark("restore.raised");
        this.history.onRaised(id, revision);
        this.watches.onCompact(revision);
      },
    });
  }

  onSave(id: MemberId, write: LogWrite, log: RaftLog): void {
    this.#logMatching.onSave(id, write, log);
    this.#committed.onSave(write.entries);
  }

  onStoreWrite(id: MemberId, applier: Applier): void {
    const { index, term } = applier.store.savedApplied;
    this.#committed.checkStored(id, index, term);
  }

  onSend(from: MemberId, to: MemberId, bytes: Uint8Array): void {
    checkSent(from, to, bytes, this.#disks.get(from));
    this.lateWrites.onSend(from, to, bytes);
  }

  onRollback(id: MemberId): void {
    this.#oneLeader.onRollback(id);
  }

  onDurable(id: MemberId): void {
    const disk = this.#disks.get(id);
    if (disk !== undefined) this.#oneLeader.onDurable(id, disk.hardState);
  }

  afterTurn(status: MemberStatus, log: RaftLog, applier: Applier): void {
    const isNewLeader = this.#oneLeader.afterTurn(status);
    if (isNewLeader) this.#committed.onLeader(status, log);
    this.#committed.afterTurn(status, log);

    this.#compareStates(status.id, applier);
    this.times.afterTurn(status.id, applier);
    this.locks.afterTurn(applier);
    this.counters.afterTurn(status.id, applier);
    this.#quotaLimits.afterTurn(status.id, applier);
    this.lateWrites.afterTurn(status.id);

    if (isNewLeader) this.#onLeader(status.id);
  }

  #compareStates(id: MemberId, applier: Applier): void {
    this.#equalState.record(id, applier);
    this.#historyId.record(id, applier);
  }
}
