// A model of three members. `realMembers.slow.test.ts` compares its faults with those of real ones.
import type { EtcdError } from "../../../src/base/errors.ts";
import { errNoLeader, errNoSpace } from "../../../src/base/errors.ts";
import { encodeHeaderIds } from "../../../src/protocol/proto/encodeResponses.ts";
import type { ReplyHeader } from "../../../src/protocol/proto/responses.ts";
import type { VirtualTime } from "./virtualTime.ts";

/**
 * - `cutOff`: it has no link to its peers, and notices that after an election timeout. Requests wait.
 * - `slow`: it needs `slowMs` for each request that involves its peers.
 * - `behind`: it has a leader, but completes no request that involves its peers.
 * - `repairing`: it has restarted with a damaged log, has no leader, and rejects requests.
 * - `diskFull`: it rejects writes, and keeps up with the others.
 * - `diskFullAndBehind`: it rejects writes, and its watches are silent.
 */
export type Condition =
  | "healthy"
  | "killed"
  | "frozen"
  | "cutOff"
  | "slow"
  | "behind"
  | "repairing"
  | "diskFull"
  | "diskFullAndBehind";

/** Only the current release has fences and reports a full disk to the health check. */
export type Release = "current" | "0.13.0" | "etcd";

const electionMs = 1_200;
export const slowMs = 900;

interface ClusterOptions {
  readonly clusterId: bigint;
  readonly historyId: string;
  readonly release: Release;
  readonly needsLogin: boolean;
}

/** A member's end of a connection. */
export interface Side {
  /** The name of the program at the other end. */
  readonly owner: string;
  onConditionChanged(wasFrozen: boolean): void;
  onLeaderChanged(): void;
  /** Completes or rejects the requests that have waited, and sends the new events. */
  continue(): void;
  reset(): void;
}

export class ModelMember {
  readonly cluster: ModelCluster;
  readonly id: bigint;
  readonly sides = new Set<Side>();
  condition: Condition = "healthy";
  clientUrl: string;
  /** The leader as this member knows it, or 0. */
  leader = 1n;
  term = 1;
  readonly #ids: Uint8Array;

  constructor(cluster: ModelCluster, id: bigint) {
    this.cluster = cluster;
    this.id = id;
    this.clientUrl = `http://m${id}:2379`;
    this.#ids = encodeHeaderIds(cluster.options.clusterId, id);
  }

  get header(): ReplyHeader {
    return { ids: this.#ids, revision: this.cluster.revision, raftTerm: this.term };
  }

  get serves(): boolean {
    return this.condition === "healthy" || this.condition === "slow";
  }

  get isDiskFull(): boolean {
    return this.condition === "diskFull" || this.condition === "diskFullAndBehind";
  }

  /** Whether it completes reads, and delivers events. */
  get keepsUp(): boolean {
    return (this.serves || this.condition === "diskFull") && this.cluster.hasLeader;
  }

  /** The error with which it rejects a request that needs a quorum. */
  rejection(isWrite: boolean): EtcdError | undefined {
    if (this.condition === "repairing") return errNoLeader;
    return isWrite && this.isDiskFull ? errNoSpace : undefined;
  }

  setLeader(leader: bigint, term: number): void {
    if (leader === this.leader && term === this.term) return;
    this.leader = leader;
    this.term = term;
    for (const side of this.sides) side.onLeaderChanged();
  }
}

export class ModelCluster {
  readonly time: VirtualTime;
  readonly options: ClusterOptions;
  readonly members: readonly ModelMember[];
  /** For each fenced session, the cancellations that its member must read before it writes. */
  readonly fences = new Map<string, number>();
  /** The size of the event of each revision of the watched key. */
  readonly eventBytes: number[] = [0, 0];
  hasAlarm = false;
  #leader: ModelMember | undefined;
  #term = 1;

  /** These report to the checkers. */
  onApplied = (_key: string, _sequence: number): void => {};
  /** A program has written or begun to watch. */
  onRequest = (_side: Side): void => {};
  onConnected = (_side: Side, _member: ModelMember): void => {};
  onRenewal = (_side: Side): void => {};

  constructor(time: VirtualTime, options: ClusterOptions) {
    this.time = time;
    this.options = options;
    this.members = [1n, 2n, 3n].map((id) => new ModelMember(this, id));
    this.#leader = this.members[0];
  }

  get revision(): number {
    return this.eventBytes.length - 1;
  }

  get hasLeader(): boolean {
    return this.#leader !== undefined;
  }

  /** Changes the watched key. */
  publish(bytes: number): void {
    if (!this.hasLeader) return;
    this.eventBytes.push(bytes);
    this.#continue();
  }

  setCondition(member: ModelMember, condition: Condition): void {
    const wasFrozen = member.condition === "frozen";
    member.condition = condition;
    if (condition === "repairing") member.setLeader(0n, member.term);
    for (const side of [...member.sides]) side.onConditionChanged(wasFrozen);

    if (member === this.#leader && !member.serves) this.#leader = undefined;
    this.time.after(member.serves ? 0 : electionMs / 2, () => this.#announce(false));
    this.time.after(electionMs, () => this.#announce(true));
  }

  #announce(hasTimedOut: boolean): void {
    if (this.#leader === undefined && hasTimedOut) {
      this.#leader = this.members.find(({ serves }) => serves);
      this.#term++;
    }

    for (const member of this.members) {
      if (member.condition === "cutOff") {
        if (hasTimedOut) member.setLeader(0n, member.term);
      } else if (member.condition !== "frozen" && member.condition !== "repairing") {
        member.setLeader(this.#leader?.id ?? 0n, this.#term);
      }
    }
    this.#continue();
  }

  #continue(): void {
    for (const member of this.members) {
      if (member.condition === "frozen") continue;
      for (const side of member.sides) side.continue();
    }
  }
}
