// Members whose behaviour a test sets, and the gateway's view of them, with a virtual clock.

import type { ServerIds } from "../../../src/client/connection/serverIdentity.ts";
import { ClusterView } from "../../../src/gateway/follow/clusterView.ts";
import type {
  CheckKind,
  CheckResult,
  ListedMember,
} from "../../../src/gateway/follow/observations.ts";
import { parseUpstream, type Upstream } from "../../../src/gateway/upstreams.ts";

/** The client's channel reports silence after about this time. */
export const silenceTicks = 12;
const timeoutTicks = 50;

export class FakeMember {
  /** Replace the object to simulate another process at the same address. */
  ids: ServerIds;
  term = 1;
  hasLeader = true;
  /** Without a quorum, a member that still has a leader leaves quorum checks unanswered. */
  hasQuorum = true;
  isRunning = true;
  isFrozen = false;
  isDiskFull = false;
  rejectsGateway = false;
  delayTicks = 0;
  connections = 1;
  forwardedBytes = 0;
  checkCount = 0;

  constructor(memberId: string) {
    this.ids = { clusterId: "c1", historyId: "h1", memberId };
  }
}

interface Session {
  ids: ServerIds | undefined;
  /** When each pending check was sent. */
  readonly pending: Map<CheckKind, number>;
  quietTicks: number;
}

export const listed = (name: string, changes: Partial<ListedMember> = {}): ListedMember => ({
  id: name,
  name,
  clientUrls: [`http://${name}:1`],
  isLearner: false,
  ...changes,
});

/** Each member has the address NAME:1. The cluster initially consists of a, b and c. */
export class FakeMembers {
  readonly a = new FakeMember("a");
  readonly b = new FakeMember("b");
  readonly c = new FakeMember("c");
  readonly d = new FakeMember("d");
  readonly voters = [this.a, this.b, this.c];
  list = [listed("a"), listed("b"), listed("c")];
  isOnThisHost = false;

  readonly view: ClusterView;
  readonly log: string[] = [];
  /** The hosts whose connections were closed, in that order. */
  readonly closed: string[] = [];
  /** The hosts that were observed only on condition that they report a history ID. */
  readonly needingHistory: string[] = [];
  readonly #sessions = new Map<Upstream, Session>();
  #nowTick = 0;

  /** @param given the names of the given endpoints, one letter each. */
  constructor(given = "abc") {
    this.view = new ClusterView(
      [...given].map((name) => parseUpstream(`${name}:1`)),
      {
        observe: (upstream, { needsHistory }) => {
          if (needsHistory) this.needingHistory.push(upstream.url.hostname);
          this.#sessions.set(upstream, { ids: undefined, pending: new Map(), quietTicks: 0 });
        },
        stopObserving: (upstream) => this.#sessions.delete(upstream),
        check: (upstream, kind) => {
          this.#memberAt(upstream).checkCount++;
          this.#sessions.get(upstream)?.pending.set(kind, this.#nowTick);
        },
        isOnThisHost: () => this.isOnThisHost,
        countConnections: (upstream) => this.#memberAt(upstream).connections,
        countForwardedBytes: (upstream) => this.#memberAt(upstream).forwardedBytes,
        closeConnections: (upstream) => {
          const member = this.#memberAt(upstream);
          if (member.connections > 0) this.closed.push(upstream.url.hostname);
          member.connections = 0;
        },
        log: (message) => this.log.push(message),
      },
    );
  }

  /** The hosts that new connections go to. */
  get preferred(): string {
    const ranks = this.view.rank();
    const best = Math.min(...ranks.values());
    const hosts = [...ranks].filter(([, rank]) => rank === best).map(([{ url }]) => url.hostname);
    return hosts.sort().join("");
  }

  /** The hosts that new connections may go to if others fail. */
  get usable(): string {
    return [...this.view.rank().keys()]
      .map(({ url }) => url.hostname)
      .sort()
      .join("");
  }

  /** Changes several members at once. */
  set(members: readonly FakeMember[], changes: Partial<FakeMember>): void {
    for (const member of members) Object.assign(member, changes);
  }

  run(ticks: number, eachTick: () => void = () => {}): this {
    for (let i = 0; i < ticks; i++) {
      eachTick();
      this.#nowTick++;
      this.view.tick();
      // A result may cause a further check in the same tick.
      for (let round = 0; round < 3; round++) {
        for (const [upstream, session] of this.#sessions) this.#serve(upstream, session);
      }
      for (const [upstream, session] of this.#sessions) this.#detectSilence(upstream, session);
    }
    return this;
  }

  #memberAt({ url }: Upstream): FakeMember {
    if (url.hostname === "localhost") return this.b;
    const member = [...this.voters, this.d]["abcd".indexOf(url.hostname)];
    if (member === undefined) throw new Error(`the gateway must not use ${url}`);
    return member;
  }

  #serve(upstream: Upstream, session: Session): void {
    const member = this.#memberAt(upstream);
    if (!member.isRunning || member.rejectsGateway) {
      const kind = member.isRunning ? "unobservable" : "unreachable";
      session.ids = undefined;
      session.pending.clear();
      this.view.onObservation(upstream, { event: "disconnected", cause: { kind, reason: kind } });
      return;
    }
    if (member.isFrozen) return;

    if (session.ids !== member.ids) {
      session.ids = member.ids;
      session.pending.clear();
      this.view.onObservation(upstream, { event: "identified", ids: member.ids });
      if (!member.hasLeader) {
        this.view.onObservation(upstream, { event: "listed", members: this.list });
      }
    }

    for (const [kind, sentTick] of [...session.pending]) {
      const result = this.#findResult(member, kind, this.#nowTick - sentTick);
      if (result === undefined) continue;

      session.pending.delete(kind);
      session.quietTicks = 0;
      this.view.onObservation(upstream, { event: "checked", kind, result });
    }
  }

  #findResult(member: FakeMember, kind: CheckKind, waitedTicks: number): CheckResult | undefined {
    if (waitedTicks < member.delayTicks) return undefined;
    if (!member.hasLeader) return { outcome: "rejected", reason: "it has no leader" };
    if (kind === "quorum" && member.isDiskFull) {
      return { outcome: "rejected", reason: "its disk is full", servesReads: member.hasQuorum };
    }
    if (kind === "local" || member.hasQuorum) {
      return { outcome: "passed", term: member.term, members: this.list };
    }
    return waitedTicks >= timeoutTicks ? { outcome: "inconclusive" } : undefined;
  }

  #detectSilence(upstream: Upstream, session: Session): void {
    if (session.pending.size > 0) session.quietTicks++;
    if (session.quietTicks === silenceTicks) this.view.onObservation(upstream, { event: "silent" });
  }
}
