// A member as one caller may use it; see `MemberService.as`.

import type { MemberId, Term } from "../base/brand.ts";
import type { AlarmRecord } from "../state/apply/alarms.ts";
import { CalledWriter } from "../state/apply/calledCommand.ts";
import { CommandKind } from "../state/apply/command.ts";
import type { Access, Caller } from "../state/auth/access.ts";
import { guarded } from "./guarded.ts";
import type { LeaseRequests } from "./leases/leaseRequests.ts";
import type { ChangeRequest } from "./membership/changeRequest.ts";
import type { MemberInfo } from "./membership/memberInfo.ts";
import type {
  ChangeCompletion,
  DefragmentCompletion,
  HashCompletion,
  MemberService,
  MemberStatus,
  ProposalCompletion,
  ReadCompletion,
  ReadTimes,
  StateReader,
  TransferCompletion,
} from "./service.ts";
import type { BackupRequests } from "./snapshots/backupRequests.ts";
import type { Watches } from "./watches.ts";

interface Whole extends MemberService {
  readonly openState: StateReader;
}

export class CallerMember implements MemberService {
  readonly #member: Whole;
  readonly #commands: CalledWriter;
  readonly access: Access;
  readonly state: StateReader;
  readonly watches: Watches;

  constructor(member: Whole, caller: Caller, access: Access) {
    this.#member = member;
    this.#commands = new CalledWriter(caller);
    this.access = access;
    this.state = guarded(() => member.openState, access);
    const guard = access.guard();
    this.watches = { open: (sink) => member.watches.open(sink, guard) };
  }

  get clusterId(): bigint {
    return this.#member.clusterId;
  }

  get id(): MemberId {
    return this.#member.id;
  }

  get term(): Term {
    return this.#member.term;
  }

  get rejectsClients(): boolean {
    return this.#member.rejectsClients;
  }

  get times(): ReadTimes {
    return this.#member.times;
  }

  get auth(): MemberService["auth"] {
    return this.#member.auth;
  }

  get leases(): LeaseRequests {
    return this.#member.leases;
  }

  get backups(): BackupRequests {
    return this.#member.backups;
  }

  as(caller: Caller): MemberService {
    return this.#member.as(caller);
  }

  propose(kind: CommandKind, body: Uint8Array, completion: ProposalCompletion): void {
    const { auth } = this.#member;
    // Older releases cannot decode the caller of a command. Leave it out while authentication is
    // disabled.
    const { refusal } = this.access;
    if (refusal !== undefined) completion.onRefused(refusal);
    else if (!auth.isEnabled) this.#member.propose(kind, body, completion);
    else {
      const command = this.#commands.write(kind, body, auth.revision);
      this.#member.propose(CommandKind.called, command, completion);
    }
  }

  readIndex(completion: ReadCompletion): void {
    this.#member.readIndex(completion);
  }

  readOn(completion: ReadCompletion): void {
    this.#member.readOn(completion);
  }

  hashKv(revision: number, completion: HashCompletion): void {
    this.#member.hashKv(revision, completion);
  }

  defragment(completion: DefragmentCompletion): void {
    this.#member.defragment(completion);
  }

  onLeaderLost(onLost: () => void): () => void {
    return this.#member.onLeaderLost(onLost);
  }

  compactionSettled(revision: number, done: () => void): void {
    this.#member.compactionSettled(revision, done);
  }

  status(): MemberStatus {
    return this.#member.status();
  }

  alarms(): readonly AlarmRecord[] {
    return this.#member.alarms();
  }

  members(): readonly MemberInfo[] {
    return this.#member.members();
  }

  changeMembership(request: ChangeRequest, completion: ChangeCompletion): void {
    this.#member.changeMembership(request, completion);
  }

  transferLeadership(to: MemberId, completion: TransferCompletion): void {
    this.#member.transferLeadership(to, completion);
  }
}
