// The guided tour of the dashboard: a simulated cluster whose faults follow a script. Each chapter
// waits for the events that it describes, so its text stays true when the code changes.
import { unreachable } from "../base/assert.ts";
import { Prng } from "../base/prng.ts";
import type { Chapter, Recording } from "../protocol/inspect/scene.ts";
import { SimCluster } from "./cluster.ts";
import { type Focus, withFocus } from "./focus.ts";
import { Recorder } from "./recorder.ts";
import { drawConfig } from "./seedConfig.ts";
import type { SimMember } from "./simMember.ts";

/** There are no random faults, and messages are slow enough to be followed. */
const faultFree: Focus = {
  members: 5,
  network: { delayUsMin: 50_000, delayUsMax: 70_000, loss: 0, duplicate: 0, reorder: 0 },
  disk: { log: "memory", syncUsMax: 5_000, storeUsMax: 500, stall: 0, fail: 0, damage: 0 },
  faults: { gapUs: 0, partitionAtElection: 0 },
  load: { clients: 0, large: 0, giveUp: 0, leaseClients: 0, lockClients: 0, watchClients: 0 },
  operator: { gapUs: 0 },
  driftMax: 0,
  compactEntries: 0,
  preVoteFromUs: 0,
  appendBytesMax: 1 << 20,
  leaseReads: 0,
};
const pollUs = 50_000;
const pauseUs = 400_000;
const tourUsMax = 120_000_000;

export function recordTour(): Recording {
  const recorder = new Recorder();
  const random = new Prng(1);
  const config = withFocus(drawConfig(random), faultFree);
  const cluster = new SimCluster({ random, config, doubles: {}, traceSink: recorder.onLine });
  recorder.attach(cluster);

  const chapters: Chapter[] = [];
  for (const narration of script(cluster)) {
    cluster.run(pauseUs);
    chapters.push({
      ...narration,
      first: chapters.at(-1)?.last ?? 0,
      last: recorder.steps.length - 1,
    });
  }
  return { steps: recorder.steps, droppedSteps: 0, chapters, failure: undefined };
}

/** Yields the words of each chapter after it has happened. */
function* script(cluster: SimCluster): Generator<Pick<Chapter, "title" | "text">> {
  const { members, network } = cluster;
  cluster.begin();
  const first = electedAmong(cluster, members);
  write(cluster, first);
  yield {
    title: "The first election",
    text: `Five members start as followers, and each has a random election timeout. m${first.id} times out first, checks with a pre-vote that it can win, and requests votes. Three of five votes are a majority, so it becomes the leader. It replicates each write to the followers, and an entry is committed once three members have stored it.`,
  };

  first.crash("tour");
  const second = electedAmong(cluster, members);
  write(cluster, second);
  yield {
    title: "Leader failover",
    text: `m${first.id} crashes and its heartbeats stop. After the election timeout, the others elect m${second.id} for a new term. A member never votes for a candidate whose log is behind its own, so the winner has every committed entry. Writes continue without m${first.id}.`,
  };

  const majority = members.filter((member) => member !== second && member.isUp);
  for (const { id } of members.filter((member) => member !== second)) {
    network.partition(second.id, id);
    network.partition(id, second.id);
  }
  cluster.workload.probe(second, () => {});
  const third = electedAmong(cluster, majority);
  write(cluster, third);
  yield {
    title: "Network partition",
    text: `A partition isolates m${second.id}. It appends a write to its log but cannot commit it without a majority, so the entry is drawn unfilled and is never acknowledged. The other three are a majority. They elect m${third.id} and commit entries of their own.`,
  };

  network.healLinks();
  first.start();
  until(cluster, () => new Set(members.map(({ applier }) => applier?.applied)).size === 1);
  yield {
    title: "Catching up",
    text: `The partition heals and m${first.id} restarts. m${third.id} finds where each log last agrees with its own, and sends the rest. m${first.id} receives the entries it missed, and the uncommitted entry of m${second.id} is replaced. All five logs are equal again.`,
  };
}

function electedAmong(cluster: SimCluster, members: readonly SimMember[]): SimMember {
  return until(cluster, () =>
    members.find(({ member }) => member?.service.status().role === "leader"),
  );
}

/** Sends two puts, one after the other. */
function write(cluster: SimCluster, leader: SimMember): void {
  for (let i = 0; i < 2; i++) {
    let isDone = false;
    cluster.run(pauseUs);
    cluster.workload.probe(leader, (state) => {
      isDone = state === "done";
    });
    until(cluster, () => isDone);
  }
}

function until<T>(cluster: SimCluster, poll: () => T | undefined | false): T {
  for (; cluster.queue.nowUs < tourUsMax; cluster.run(pollUs)) {
    const found = poll();
    if (found) return found;
  }
  return unreachable("the cluster does not follow the tour");
}
