// Executes the actions of the dashboard, `quorlet fault` and `quorlet dev --chaos`.

import { parseHexId } from "../../base/brand.ts";
import { errorMessage } from "../../base/builtins.ts";
import { errUnhealthy } from "../../base/errors.ts";
import { shellWord } from "../../base/text/shellWord.ts";
import { CallError } from "../../client/callError.ts";
import type { ActionKind, ActionParameters, DashboardAction } from "../../protocol/faultActions.ts";
import type { ActionOutcome } from "../../server/host/control.ts";
import type { MemberHandle } from "../clusterOptions.ts";
import { requireLinks } from "./faultOptions.ts";
import type { Faults } from "./faults.ts";

/** The largest cluster that `quorlet dev` starts. */
const membersMax = 9;
/** A pause lasts longer than an election. */
const dashboardPauseMs = 5_000;

interface ActionTarget {
  readonly members: readonly MemberHandle[];
  readonly faults: Faults;
  addMember(): Promise<unknown>;
  removeMember(id: bigint): Promise<void>;
}

interface Context {
  readonly cluster: ActionTarget;
  readonly faults: Faults;
  readonly pauseMs: number;
  nameOf(id: string): string;
  /** Returns the name of the peer, or the names of all other members if `peerId` is empty. */
  peersOf(id: string, peerId: string): readonly string[];
}

const actions: {
  readonly [Kind in ActionKind]: (parameters: ActionParameters<Kind>, context: Context) => unknown;
} = {
  kill: ({ member }, { cluster }) => findById(cluster, member).kill(),
  restart: ({ member }, { cluster }) => {
    const { name, state, restart } = findById(cluster, member);
    if (state !== "serving") return restart();
    throw new RangeError(`cannot restart ${name}: it is running; kill it first`);
  },
  pause: ({ member }, { faults, nameOf, pauseMs }) => faults.pause(nameOf(member), pauseMs),
  isolate: ({ member }, { faults, nameOf, peersOf }) => {
    for (const name of peersOf(member, "")) faults.partition(nameOf(member), name);
  },
  cut: ({ member, peer }, { faults, nameOf }) => faults.partition(nameOf(member), nameOf(peer)),
  cutOneWay: ({ member, peer }, { faults, nameOf }) =>
    faults.partition(nameOf(member), nameOf(peer), "oneWay"),
  flap: ({ member, peer, periodMs }, { faults, nameOf, peersOf }) => {
    for (const name of peersOf(member, peer)) faults.flap(nameOf(member), name, periodMs);
  },
  slowLink: (
    { member, peer, latencyMs, jitterMs, bytesPerSecond },
    { faults, nameOf, peersOf },
  ) => {
    for (const name of peersOf(member, peer)) {
      faults.slowLink(nameOf(member), name, { latencyMs, jitterMs, bytesPerSecond });
    }
  },
  slowDisk: ({ member, latencyMs }, { faults, nameOf }) =>
    faults.slowDisk(nameOf(member), latencyMs),
  hangDisk: ({ member }, { faults, nameOf }) => faults.hangDisk(nameOf(member)),
  fillDisk: ({ member }, { faults, nameOf }) => faults.fillDisk(nameOf(member)),
  openProxy: ({ proxy, port }, { faults: { proxies } }) => {
    // The command also looks up the endpoints of an existing proxy.
    if (port === 0 && proxies.all.some(({ name }) => name === proxy)) return undefined;
    return proxies.open({ name: proxy, port });
  },
  isolateClient: ({ proxy }, { faults }) => {
    // `fault isolate` is short for this command, but the dashboard uses the word for a member.
    const otherwise = `To isolate a member, run 'quorlet fault partition ${shellWord(proxy)}'`;
    return faults.proxies.find(proxy, otherwise).isolate();
  },
  resetClient: ({ proxy }, { faults }) => faults.proxies.find(proxy).reset(),
  loseResponse: ({ proxy }, { faults }) => faults.proxies.find(proxy).loseResponse(),
  delayClient: ({ proxy, latencyMs, jitterMs, bytesPerSecond }, { faults }) =>
    faults.proxies.find(proxy).delay({ latencyMs, jitterMs, bytesPerSecond }),
  mend: (_, { faults }) => faults.heal(),
  add: (_, { cluster }) => {
    if (cluster.members.length < membersMax) return cluster.addMember();
    throw new RangeError(`cannot add a member: one process runs at most ${membersMax} members`);
  },
  // A member that a client has added has no thread in this process.
  remove: ({ member }, { cluster }) => {
    const id = parseHexId(member);
    if (id === undefined) throw unknownMember(member);
    return cluster.removeMember(id);
  },
};

/** @param pauseMs how long the action `pause` lasts. */
export async function executeAction<Kind extends ActionKind>(
  cluster: ActionTarget,
  action: DashboardAction<Kind>,
  pauseMs: number,
): Promise<void> {
  const nameOf = (id: string): string => findById(cluster, id).name;
  const peersOf = (id: string, peerId: string): readonly string[] => {
    const own = nameOf(id);
    requireLinks("this fault", cluster.members);
    if (peerId !== "") return [nameOf(peerId)];
    return cluster.members.map(({ name }) => name).filter((name) => name !== own);
  };

  await actions[action.kind](action, { cluster, faults: cluster.faults, pauseMs, nameOf, peersOf });
}

/**
 * The member that received the request has checked the dashboard's mode and the user.
 * @param action if it is undefined, the active faults are only reported.
 */
export async function runDashboardAction(
  cluster: ActionTarget,
  action: DashboardAction | undefined,
): Promise<ActionOutcome> {
  try {
    if (action?.kind === "kill") {
      requireAnotherMember(cluster, findById(cluster, action.member).name);
    }
    if (action !== undefined) {
      await executeAction(cluster, action, dashboardPauseMs);
      await cluster.faults.applied();
    }
    return { kind: "done", faults: cluster.faults.inForce() };
  } catch (error) {
    const maybeApplied = error instanceof CallError && error.maybeApplied;
    return { kind: maybeApplied ? "unknown" : "refused", reason: explainFailure(error) };
  }
}

/** Only changes of the membership call the cluster, and so can time out. */
function explainFailure(error: unknown): string {
  const message = errorMessage(error);
  if (!(error instanceof CallError) || message === errUnhealthy.message) return message;
  if (error.reason !== "deadline" && error.reason !== "unavailable") return message;

  return error.maybeApplied
    ? "no quorum of the members has confirmed the change in time"
    : "nothing was changed, because no quorum of the members responds";
}

function requireAnotherMember({ members }: ActionTarget, killed: string): void {
  if (members.some(({ name, state }) => name !== killed && state === "serving")) return;
  throw new RangeError(`cannot kill ${killed}: the dashboard needs at least one running member`);
}

function findById({ members }: ActionTarget, id: string): MemberHandle {
  const found = members.find((member) => member.id.toString(16) === id);
  if (found === undefined) throw unknownMember(id);
  return found;
}

const unknownMember = (id: string): RangeError =>
  new RangeError(`unknown member ID ${JSON.stringify(id)}`);
