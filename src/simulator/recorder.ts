// Records a run for the dashboard, one step per trace event, without affecting the run.

import type { Member } from "../member/member.ts";
import type { Link, Recording, SceneMember, Step } from "../protocol/inspect/scene.ts";
import { buildRaftView, Probe } from "../server/inspect/probe.ts";
import type { SimCluster } from "./cluster.ts";
import { runSeed, type SeedOptions } from "./runSeed.ts";
import type { SimMember } from "./simMember.ts";

export function recordSeed(
  seed: number,
  options: SeedOptions = {},
  recorder = new Recorder(),
): Recording {
  const { violation } = runSeed(seed, {
    ...options,
    traceSink: recorder.onLine,
    onCluster: (cluster) => recorder.attach(cluster),
  });

  const failure = violation && `${violation.checker}: ${violation.message}`;
  // The event that caused the violation did not finish.
  if (failure !== undefined) recorder.onLine(failure);
  recorder.endStep();
  return { steps: recorder.steps, droppedSteps: recorder.droppedSteps, chapters: [], failure };
}

export class Recorder {
  readonly steps: Step[] = [];
  droppedSteps = 0;
  readonly #stepsMax: number;
  /** The probe of each member's latest incarnation. */
  readonly #probes = new Map<SimMember, { readonly incarnation: Member; readonly probe: Probe }>();
  #cluster: SimCluster | undefined;
  #lines: string[] = [];

  /**
   * @param stepsMax the limit at which the older half is dropped, since a failure is at the end.
   */
  constructor(stepsMax = 200_000) {
    this.#stepsMax = stepsMax;
  }

  readonly onLine = (line: string): void => {
    this.#lines.push(line);
  };

  attach(cluster: SimCluster): void {
    this.#cluster = cluster;
    cluster.queue.afterEach = () => this.endStep();
  }

  endStep(): void {
    const cluster = this.#cluster;
    if (cluster === undefined || this.#lines.length === 0) return;

    const before = this.steps.at(-1);
    const members = cluster.members.map((member) => captureMember(member, before));
    if (this.steps.length >= this.#stepsMax) {
      this.droppedSteps += this.steps.splice(0, this.#stepsMax / 2).length;
    }

    this.steps.push({
      atMs: cluster.queue.nowUs / 1000,
      members,
      cuts: reuseIfEqual(before?.cuts, listPartitionedLinks(cluster)),
      flights: [...this.#probes.values()].flatMap(({ probe }) => probe.takeFlights()),
      lines: this.#lines,
    });

    this.#lines = [];
    for (const member of cluster.members) this.#observe(member);
  }

  #observe(simulated: SimMember): void {
    const incarnation = simulated.member;
    if (incarnation === undefined || this.#probes.get(simulated)?.incarnation === incarnation) {
      return;
    }

    const probe = new Probe(simulated.id, simulated.clock);
    incarnation.internals.observe(probe);
    this.#probes.set(simulated, { incarnation, probe });
  }
}

function captureMember(
  { id: number, member, isPaused }: SimMember,
  before: Step | undefined,
): SceneMember {
  const id = number.toString(16);
  const name = `m${number}`;
  const known = before?.members.find((each) => each.id === id);
  if (member === undefined) {
    return reuseIfEqual(known, { id, name, health: "down", raft: known?.raft });
  }
  return reuseIfEqual(known, {
    id,
    name,
    health: isPaused ? "paused" : "up",
    raft: buildRaftView(member),
  });
}

function listPartitionedLinks({ members, network }: SimCluster): readonly Link[] {
  return members.flatMap(({ id: from }) =>
    members
      .filter(({ id }) => network.isPartitioned(from, id))
      .map(({ id }) => ({ from: from.toString(16), to: id.toString(16) })),
  );
}

/** Most steps change little, and share the rest with the one before. */
function reuseIfEqual<T>(known: T | undefined, now: T): T {
  return known !== undefined && JSON.stringify(known) === JSON.stringify(now) ? known : now;
}
