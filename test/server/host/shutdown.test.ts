// The order and the time limits of a graceful shutdown, with real members in virtual time.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { MemberId } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { defaultTiming } from "../../../src/member/events.ts";
import { graceMs, Shutdown } from "../../../src/server/host/shutdown.ts";
import {
  drainMsMax,
  endWaitersMsMax,
  handOverMsMax,
  relayMsMax,
} from "../../../src/server/host/shutdownLimits.ts";
import { LocalCluster } from "../../support/localCluster.ts";

/** The leader of three members, with clients that stay connected. */
class StoppingLeader {
  readonly cluster = new LocalCluster(3);
  readonly id: MemberId;
  readonly others: readonly MemberId[];
  readonly stats = { hasOpenRequests: false };
  readonly output = { bytes: 0, isInTransit: false };
  readonly claims = { calls: new Set<{ stop(): void }>(), isStopping: false, stop: () => {} };
  /** The voters that need this member as their relay. */
  dependents: readonly MemberId[] = [];
  readonly warnings: string[] = [];
  /** When the listener closed and when the member stopped, and whether it was the leader then. */
  readonly steps = new Map<"closed" | "stopped", { atMs: number; isLeader: boolean }>();
  /** Actions by the time since the start of the shutdown. */
  readonly script = new Map<number, () => void>();
  elapsedMs = 0;

  constructor() {
    this.cluster.tick(30);
    this.id = this.cluster.leader().id;
    this.others = this.cluster.ids.filter((id) => id !== this.id);
  }

  get isLeader(): boolean {
    return this.cluster.member(this.id).service.status().role === "leader";
  }

  stop(): Promise<void> {
    const { cluster, stats, output, claims, id } = this;
    const member = cluster.member(id);
    const note = (step: "closed" | "stopped"): void =>
      void this.steps.set(step, { atMs: this.elapsedMs, isLeader: this.isLeader });
    const host = {
      data: { settings: { timing: defaultTiming } },
      log: { ...silentLog, warn: (message: string) => void this.warnings.push(message) },
      post: () => {},
      flush: () => {},
      listener: { output, close: () => new Promise<void>(() => note("closed")) },
      embedded: { drain: () => {}, hasOpenRequests: false },
      pages: { stats },
      sockets: { goAway: () => {} },
      peers: {
        link: { connected: (peer: MemberId) => cluster.members.has(peer) },
        relay: { prepareToStop: () => {}, dependents: () => this.dependents },
      },
    };
    const observed = {
      id,
      service: member.service,
      mayReachQuorum: true,
      handOver: (done: () => void) => member.handOver(done),
      handle: () => note("stopped"),
    };
    const clock = { nowMs: () => this.elapsedMs, sleep: async (ms: number) => this.#pass(ms) };
    const running = { member: observed, claims, dashboard: undefined };

    return new Shutdown(host, running, clock).stop({ handOver: true });
  }

  #pass(ms: number): void {
    this.elapsedMs += ms;
    this.script.get(this.elapsedMs)?.();
    if (this.elapsedMs % defaultTiming.tickMs === 0) this.cluster.tick(1);
    else this.cluster.settle();
  }
}

test("a leader hands over before it closes its listener, and stops when its requests are done", async () => {
  const leader = new StoppingLeader();
  leader.stats.hasOpenRequests = true;
  leader.script.set(700, () => Object.assign(leader.stats, { hasOpenRequests: false }));

  await leader.stop();

  assert.deepEqual(Object.fromEntries(leader.steps), {
    closed: { atMs: 10, isLeader: false },
    stopped: { atMs: 700, isLeader: false },
  });
  assert.deepEqual(leader.warnings, []);
});

test("a handover ends at its time limit, or at once if the other members have stopped", async () => {
  const unanswered = new StoppingLeader();
  const alone = new StoppingLeader();
  for (const id of unanswered.others) unanswered.cluster.paused.add(id);
  for (const id of alone.others) alone.cluster.crash(id);

  await unanswered.stop();
  await alone.stop();

  assert.equal(unanswered.steps.get("closed")?.atMs, handOverMsMax);
  assert.equal(alone.steps.get("closed")?.atMs, 10);
});

test("a member that is elected again while it relays hands over a second time", async () => {
  const leader = new StoppingLeader();
  leader.dependents = leader.others;
  leader.script.set(1_000, () => {
    const completion = { onResult: () => {}, onRejected: assert.ifError };
    leader.cluster.leader().service.transferLeadership(leader.id, completion);
  });
  leader.script.set(2_000, () => {
    assert.ok(leader.isLeader);
    leader.dependents = [];
  });

  await leader.stop();

  assert.deepEqual(leader.steps.get("stopped"), { atMs: 2_010, isLeader: false });
  assert.ok(leader.others.includes(leader.cluster.leader().id));
  assert.match(leader.warnings.join("\n"), /^delaying the shutdown[^\n]*$/);
});

test("relaying ends at its time limit, with a warning", async () => {
  const leader = new StoppingLeader();
  leader.dependents = leader.others;

  await leader.stop();

  assert.equal(leader.steps.get("stopped")?.atMs, relayMsMax + 10);
  assert.match(leader.warnings.at(-1) ?? "", /^stopping although other voters/);
});

test("lock calls and open requests are given up at their time limits, with warnings", async () => {
  const leader = new StoppingLeader();
  leader.claims.calls.add({ stop: () => {} });
  leader.stats.hasOpenRequests = true;
  leader.script.set(endWaitersMsMax, () => assert.deepEqual(leader.warnings, []));
  leader.script.set(endWaitersMsMax + 500, () => assert.equal(leader.warnings.length, 1));

  await leader.stop();

  assert.equal(leader.steps.get("stopped")?.atMs, 10 + drainMsMax(defaultTiming));
  assert.match(leader.warnings.join("\n"), /^the keys of lock .*\nshutdown timeout expired.*$/);
});

test("a stopped member waits while its clients read their responses", async () => {
  const leader = new StoppingLeader();
  leader.output.isInTransit = true;
  leader.script.set(3_010, () => Object.assign(leader.output, { isInTransit: false }));

  await leader.stop();

  assert.equal(leader.elapsedMs, 3_000 + graceMs);
});
