// Compares the dashboard's events with the state of a simulated cluster, of which the dashboard
// reaches a random part.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { type ActivitySample, sampleMs } from "../../src/protocol/inspect/protocol.ts";
import type { RaftView, Scene, SceneMember } from "../../src/protocol/inspect/scene.ts";
import { buildRaftView } from "../../src/server/inspect/probe.ts";
import { SimCluster } from "../../src/simulator/cluster.ts";
import { type Focus, withFocus } from "../../src/simulator/focus.ts";
import { drawConfig } from "../../src/simulator/seedConfig.ts";
import type { SimMember } from "../../src/simulator/simMember.ts";
import { type ClusterEvent, deriveClusterEvents } from "../../src/ui/drawing/clusterEvents.ts";
import { memberState } from "../../src/ui/live/memberState.ts";
import { scaled } from "../support/scale.ts";

const firstSeed = Number(process.env.QUORLET_SEED ?? 1);
const phaseCount = 6;
const leaderPollMs = 20;
/** A phase outlasts the timeout of a write. */
const scenesPerPhase = 10_000 / sampleMs;
/** A leader needs up to two election timeouts to notice the loss of its quorum. */
const detectionScenes = 2_000 / sampleMs;

/** The test injects all faults itself, so that it knows them. */
const faultFree: Focus = {
  network: { delayUsMin: 500, delayUsMax: 5_000, loss: 0, duplicate: 0, reorder: 0 },
  disk: { syncUsMax: 5_000, storeUsMax: 500, stall: 0, fail: 0, damage: 0 },
  faults: { gapUs: 0, partitionAtElection: 0 },
  load: { clients: 0, large: 0, giveUp: 0, leaseClients: 0, lockClients: 0, watchClients: 0 },
  operator: { gapUs: 0 },
  driftMax: 0,
  relay: 0,
};

/** The true state of a member at the time of a scene. */
interface Truth {
  readonly raft: RaftView | undefined;
  readonly obstacle: string | undefined;
  /** Whether it is connected to a majority of members that run and have working disks. */
  readonly reachesQuorum: boolean;
  /** Whether it is connected to a majority of members that run. */
  readonly reachesMajority: boolean;
  /** Whether the dashboard reaches it, or reaches a member that is connected to it. */
  readonly isVisible: boolean;
}

class Run {
  readonly scenes: Scene[] = [];
  readonly truths: ReadonlyMap<string, Truth>[] = [];
  /** The name of each term's leader. */
  readonly leaders = new Map<number, string>();

  readonly #random: Prng;
  readonly #cluster: SimCluster;
  readonly #hungDisks = new Set<SimMember>();
  readonly #lastSamples = new Map<SimMember, ActivitySample>();
  #hidden: readonly SimMember[] = [];

  /** One in `hiddenOdds` members is hidden, or none if it is 0. */
  constructor(seed: number, { hiddenOdds }: { hiddenOdds: number }) {
    const random = new Prng(seed);
    const config = withFocus(drawConfig(random), { ...faultFree, members: seed % 2 ? 3 : 5 });
    this.#random = random.fork();
    this.#cluster = new SimCluster({ random, config, doubles: {}, traceSink: undefined });
    for (const member of this.#cluster.members) member.start();

    for (let phase = 0; phase < phaseCount; phase++) {
      this.#hidden = this.#cluster.members.filter(() => this.#random.oneIn(hiddenOdds));
      if (phase > 0) this.#injectFault();
      this.#runPhase();
    }
    this.#heal();
    this.#runPhase();
  }

  #injectFault(): void {
    const { members, network } = this.#cluster;
    const chosen = members.filter(() => this.#random.oneIn(2));
    const kind = this.#random.integer(5);

    if (kind >= 3) {
      this.#heal();
      return;
    }
    for (const member of chosen) {
      if (kind === 0) {
        member.crash("test");
      } else if (kind === 1) {
        member.disk.hangUntilHealed();
        this.#hungDisks.add(member);
      } else {
        for (const other of members.filter((one) => !chosen.includes(one))) {
          network.partition(member.id, other.id);
          network.partition(other.id, member.id);
        }
      }
    }
  }

  #heal(): void {
    this.#cluster.network.healLinks();
    this.#hungDisks.clear();
    for (const member of this.#cluster.members) {
      member.disk.heal();
      member.start();
    }
  }

  #runPhase(): void {
    const { members, workload } = this.#cluster;
    for (let scene = 0; scene < scenesPerPhase; scene++) {
      if (scene % (scenesPerPhase / 2) === 0) {
        for (const member of members.filter(({ isUp }) => isUp)) workload.probe(member, () => {});
      }
      for (let ms = 0; ms < sampleMs; ms += leaderPollMs) {
        this.#cluster.run(1_000 * leaderPollMs);
        this.#recordLeaders();
      }
      this.#addScene();
    }
  }

  #recordLeaders(): void {
    for (const simulated of this.#cluster.members) {
      const status = simulated.member?.service.status();
      if (status?.role === "leader") this.leaders.set(status.term, nameOf(simulated));
    }
  }

  #areConnected(a: SimMember, b: SimMember): boolean {
    return a.isUp && b.isUp && (a === b || !this.#cluster.network.isPartitioned(a.id, b.id));
  }

  #takeSample(simulated: SimMember): ActivitySample | undefined {
    const { member } = simulated;
    if (member === undefined) return undefined;

    const routes = this.#cluster.members
      .filter((peer) => peer !== simulated)
      .map((peer) => [
        idOf(peer),
        { state: this.#areConnected(simulated, peer) ? "direct" : "down" },
      ]);
    return {
      raft: buildRaftView(member),
      leader: member.service.status().leader.toString(16),
      storage: { obstacle: member.internals.writeObstacle, usedBytes: 0 },
      routes: Object.fromEntries(routes),
    } as ActivitySample;
  }

  #addScene(): void {
    const { members, queue } = this.#cluster;
    const reached = members.filter((one) => one.isUp && !this.#hidden.includes(one));
    const all: ActivitySample[] = [];
    const truths = new Map<string, Truth>();

    for (const member of members) {
      const sample = this.#takeSample(member);
      if (sample !== undefined && reached.includes(member)) {
        all.push(sample);
        this.#lastSamples.set(member, sample);
      }

      const connected = members.filter((peer) => this.#areConnected(member, peer));
      const working = connected.filter((peer) => !this.#hungDisks.has(peer));
      truths.set(nameOf(member), {
        raft: sample?.raft,
        obstacle: sample?.storage?.obstacle,
        reachesQuorum: working.length > members.length / 2,
        reachesMajority: connected.length > members.length / 2,
        isVisible: connected.some((peer) => reached.includes(peer)),
      });
    }

    const shown = members.map((member): SceneMember => {
      const own = this.#lastSamples.get(member);
      const state = memberState(idOf(member), { own, isResponsive: reached.includes(member), all });
      return { id: idOf(member), name: nameOf(member), ...state };
    });
    this.scenes.push({ atMs: queue.nowUs / 1_000, members: shown, flights: [], cuts: [] });
    this.truths.push(truths);
  }
}

const idOf = ({ id }: SimMember): string => id.toString(16);
const nameOf = ({ id }: SimMember): string => `m${id}`;

interface Evidence {
  readonly name: string;
  readonly now: Truth;
  /** The member's states up to and including `now`. */
  readonly past: readonly Truth[];
  readonly leaders: ReadonlyMap<number, string>;
  /** The term that the event names, if any. */
  readonly term: number;
}

/** Each event must match one of these, after the member's name. */
const claims = new Map<RegExp, (evidence: Evidence) => boolean>([
  [/^is leader in term (\d+)$/, ({ name, term, leaders }) => leaders.get(term) === name],
  [
    /^is no longer the leader$/,
    ({ now, past }) =>
      now.raft?.role !== "leader" && past.some(({ raft }) => raft?.role === "leader"),
  ],
  [/^started a pre-vote$/, ({ now }) => now.raft?.role === "preCandidate"],
  [
    /^started an election for term (\d+)$/,
    ({ now, term }) => now.raft?.role === "candidate" && now.raft.term === term,
  ],
  [/^is unreachable$/, ({ now }) => !now.isVisible],
  [/^is reachable again$/, ({ now, past }) => now.isVisible && past.at(-2)?.isVisible === false],
  [/^recovered$/, ({ now, past }) => now.raft !== undefined && past.at(-2)?.raft === undefined],
  [/^lost its quorum$/, ({ now }) => !now.reachesMajority],
  [/^recovered its quorum$/, ({ now }) => now.reachesMajority],
  [/^has writes that do not commit$/, ({ now }) => now.obstacle === "commit stalled"],
  [/^has a disk that does not complete writes$/, ({ now }) => now.obstacle === "disk stalled"],
  [/^applies no writes until/, ({ now }) => now.obstacle === "store backlog full"],
  [/^no longer reports a disk fault$/, ({ now }) => now.obstacle === undefined],
  [
    /^can write again$/,
    ({ now, past }) =>
      now.obstacle === undefined && past.slice(-detectionScenes).some((one) => one.reachesQuorum),
  ],
]);

function holds({ text, position }: ClusterEvent, { truths, leaders }: Run): boolean {
  const [, name = "", statement = ""] = /^(m\d) (.*)$/.exec(text) ?? [];
  const past = truths.slice(0, position + 1).flatMap((truth) => truth.get(name) ?? []);
  const now = past.at(-1);

  for (const [pattern, isTrue] of claims) {
    const match = pattern.exec(statement);
    if (match && now) return isTrue({ name, now, past, leaders, term: Number(match[1]) });
  }
  return assert.fail(`this test cannot check "${text}"`);
}

function checkEvents(seed: number, run: Run): readonly ClusterEvent[] {
  const events = deriveClusterEvents(run.scenes);
  for (const event of events) {
    assert.ok(holds(event, run), `QUORLET_SEED=${seed}: "${event.text}" at ${event.atMs} is false`);
  }
  return events;
}

test(`every event holds in the simulator's state, from seed ${firstSeed}`, () => {
  for (let seed = firstSeed; seed < firstSeed + scaled(4); seed++) {
    checkEvents(seed, new Run(seed, { hiddenOdds: 3 }));
  }
});

test(`with nothing hidden, each leader, obstacle and recovery is an event, from seed ${firstSeed}`, () => {
  for (let seed = firstSeed; seed < firstSeed + scaled(2); seed++) {
    const run = new Run(seed, { hiddenOdds: 0 });
    const events = checkEvents(seed, run);
    const findLast = (text: string): number =>
      events.findLast((event) => event.text.startsWith(text))?.position ?? -1;

    for (const [position, truths] of run.truths.entries()) {
      for (const [name, { raft, obstacle }] of truths) {
        const context = `QUORLET_SEED=${seed}: ${name} in scene ${position}`;
        if (raft?.role === "leader") {
          assert.ok(findLast(`${name} is leader in term ${raft.term}`) >= 0, context);
        }
        if (obstacle === undefined || obstacle === run.truths[position - 1]?.get(name)?.obstacle) {
          continue;
        }

        const isReported = (event: ClusterEvent): boolean =>
          event.position === position && event.tone === "bad" && event.text.startsWith(name);
        assert.ok(events.some(isReported), context);
        // The last phase has no faults.
        assert.ok(findLast(`${name} can write again`) > position, context);
      }
    }
  }
});
