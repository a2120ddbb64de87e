// Generates the true state of a cluster, and the responses that doctor would get from it.

import type { ClusterConnection } from "../../../src/admin/connection/clusterConnection.ts";
import type { Page } from "../../../src/admin/connection/page.ts";
import { Failure } from "../../../src/admin/failure.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { encode } from "../../../src/protocol/proto/message.ts";

export interface TrueMember {
  readonly id: number;
  readonly name: string;
  readonly isLearner: boolean;
  /** An arbiter has no client URL. */
  readonly isArbiter: boolean;
  readonly isRunning: boolean;
  /** Members on different sides of a partition have no links. */
  readonly side: number;
  readonly disk: "ok" | "disk full" | "disk stalled";
  readonly clockAheadMs: number;
  readonly quotaPercent: number;
  readonly lag: number;
}

export type Source = "grpc" | "/metrics" | "/readyz/linearizable_read";
export type IsHidden = (member: TrueMember, source: Source) => boolean;

const commitIndex = 100_000;

function drawMember(random: Prng, id: number, voterCount: number, faultOdds: number): TrueMember {
  const diskFault = random.oneIn(2) ? "disk full" : "disk stalled";
  return {
    id,
    name: `m${id}`,
    isLearner: id > voterCount,
    isArbiter: id === 3 && voterCount >= 3 && random.oneIn(4),
    isRunning: id === 1 || !random.oneIn(faultOdds),
    side: random.oneIn(faultOdds) ? 1 : 0,
    disk: random.oneIn(2 * faultOdds) ? diskFault : "ok",
    clockAheadMs: random.oneIn(10) ? 60_000 : 0,
    quotaPercent: random.oneIn(10) ? 95 : 10,
    lag: random.oneIn(10) ? 9_000 : 0,
  };
}

export class TrueCluster {
  readonly members: readonly TrueMember[];
  readonly voters: readonly TrueMember[];
  readonly majority: number;
  readonly leader: TrueMember | undefined;
  /** The pairs of members between which a firewall blocks the direct link. */
  readonly blocked = new Set<string>();

  constructor(random: Prng) {
    const voterCount = [1, 2, 3, 3, 3, 4, 5, 5][random.integer(8)] ?? 3;
    const length = voterCount + Number(random.oneIn(4));
    const faultOdds = random.oneIn(2) ? 3 : 12;
    this.members = Array.from({ length }, (_, i) =>
      drawMember(random, i + 1, voterCount, faultOdds),
    );
    this.voters = this.members.slice(0, voterCount);
    this.majority = Math.floor(voterCount / 2) + 1;

    for (const a of this.members) {
      for (const b of this.members.slice(a.id)) {
        if (random.oneIn(2 * faultOdds)) this.blocked.add(`${a.id}-${b.id}`).add(`${b.id}-${a.id}`);
      }
    }

    const candidates = this.voters.filter(
      (one) => one.disk === "ok" && !one.isArbiter && this.#reachesMajority(one, this.voters),
    );
    this.leader = candidates[random.integer(candidates.length)];
  }

  named(name: string | undefined): TrueMember {
    const member = this.members.find((one) => one.name === name);
    if (member === undefined) throw new Error(`there is no member ${name}`);
    return member;
  }

  link(a: TrueMember, b: TrueMember, relays = this.members): "direct" | "relayed" | "down" {
    const isDirect = (from: TrueMember, to: TrueMember): boolean =>
      from.isRunning &&
      to.isRunning &&
      from.side === to.side &&
      !this.blocked.has(`${from.id}-${to.id}`);

    if (isDirect(a, b)) return "direct";
    return relays.some((relay) => isDirect(a, relay) && isDirect(relay, b)) ? "relayed" : "down";
  }

  hasLeader(member: TrueMember): boolean {
    return this.leader !== undefined && this.link(this.leader, member) !== "down";
  }

  /** The voters that store the leader's entries. */
  get available(): readonly TrueMember[] {
    return this.voters.filter((voter) => this.hasLeader(voter) && voter.disk === "ok");
  }

  get acceptsWrites(): boolean {
    return this.available.length >= this.majority;
  }

  /** Tries every set of that many failures. */
  survives(failures: number, remaining = this.available): boolean {
    if (failures === 0) return remaining.some((one) => this.#reachesMajority(one, remaining));
    if (remaining.length === 0) return false;
    return remaining.every((_, i) => this.survives(failures - 1, remaining.toSpliced(i, 1)));
  }

  /** A connection to those members whose client port is open to doctor. */
  connect(isHidden: IsHidden, members = this.responding(isHidden)): ClusterConnection {
    const call = async (path: string): Promise<Uint8Array> => {
      const member = members.find((one) => this.responding(isHidden).includes(one));
      if (member === undefined) throw new Failure("no response");
      return path.endsWith("/MemberList") ? this.#memberList(member) : this.#status(member);
    };
    const pageOrFailure = async (path: Source): Promise<Page | Failure> => {
      const [member] = members;
      if (member === undefined || isHidden(member, path)) return new Failure("no response");

      const text = path === "/metrics" ? this.#metrics(member) : this.#readiness(member);
      return { text, sentMs: 0, receivedMs: 0, dateMs: 0, certificateExpiryMs: Infinity };
    };
    const at = (url: string): ClusterConnection =>
      this.connect(
        isHidden,
        this.members.filter((one) => urlOf(one) === url),
      );

    const usableUrls = (urls: readonly string[]): readonly string[] => urls;
    const fake = { endpoints: members.map(urlOf), call, pageOrFailure, at, usableUrls };
    return fake as unknown as ClusterConnection;
  }

  responding(isHidden: IsHidden): readonly TrueMember[] {
    return this.members.filter((one) => one.isRunning && !one.isArbiter && !isHidden(one, "grpc"));
  }

  #reachesMajority(member: TrueMember, voters: readonly TrueMember[]): boolean {
    const reached = voters.filter((other) => this.link(member, other, voters) !== "down");
    return reached.length >= this.majority;
  }

  #memberList(asked: TrueMember): Uint8Array {
    const members = this.members.map((member) => ({
      ID: BigInt(member.id),
      name: member.name,
      isLearner: member.isLearner,
      clientURLs: member.isArbiter ? [] : [urlOf(member)],
    }));
    return encode("etcdserverpb.MemberListResponse", { header: headerOf(asked), members });
  }

  #status(member: TrueMember): Uint8Array {
    const leader = this.hasLeader(member) ? this.leader : undefined;
    return encode("etcdserverpb.StatusResponse", {
      header: headerOf(member),
      version: "3.6.0",
      leader: BigInt(leader?.id ?? 0),
      raftIndex: BigInt(commitIndex),
      raftAppliedIndex: BigInt(commitIndex - member.lag),
      errors: leader ? [] : ["etcdserver: no leader"],
    });
  }

  #metrics(member: TrueMember): string {
    const lines = [
      `etcd_server_id{server_id="${member.id}"} 1`,
      "etcd_server_quota_backend_bytes 100",
      `quorlet_quota_used_bytes ${member.quotaPercent}`,
      `quorlet_disk_full ${Number(member.disk === "disk full")}`,
      `quorlet_time_seconds ${member.clockAheadMs / 1_000}`,
    ];
    for (const peer of this.members.filter((one) => one !== member)) {
      lines.push(`quorlet_peer_link_state{peer="${peer.id}",state="${this.link(member, peer)}"} 1`);
      if (member !== this.leader) continue;

      const accepts = this.hasLeader(peer) && peer.disk === "ok";
      lines.push(`quorlet_peer_accepts_entries{peer="${peer.id}"} ${Number(accepts)}`);
    }
    return `${lines.join("\n")}\npromhttp_metric_handler_requests_total{code="200"} 1\n`;
  }

  #readiness(member: TrueMember): string {
    if (!this.hasLeader(member)) return "[-]linearizable_read failed: etcdserver: no leader\n";
    return member.disk === "ok" ? "ok\n" : `[-]linearizable_read failed: ${member.disk}\n`;
  }
}

const urlOf = ({ name }: TrueMember): string => `http://${name}.invalid:2379`;
const headerOf = ({ id }: TrueMember) => ({ cluster_id: 9n, member_id: BigInt(id) });
