// Executes the actions of the dashboard and `quorlet fault`. The member has checked mode and user.

import { errorMessage } from "../base/builtins.ts";
import type { ActionOutcome } from "../server/host/control.ts";
import type { DashboardAction, ProxyAction } from "../server/inspect/protocol.ts";
import type { MemberHandle } from "./clusterOptions.ts";
import { requireLinks } from "./faultOptions.ts";
import type { Faults } from "./faults.ts";

/** As many as `quorlet dev` starts. */
const membersMax = 9;
/** Longer than an election. */
const pauseMs = 5_000;

interface ActionTarget {
  readonly members: readonly MemberHandle[];
  readonly faults: Faults;
  addMember(): Promise<unknown>;
  removeMember(id: bigint): Promise<void>;
}

/** @param order undefined: only report the active faults. */
export async function runDashboardAction(
  cluster: ActionTarget,
  order: DashboardAction | undefined,
): Promise<ActionOutcome> {
  try {
    if (order !== undefined) {
      await execute(cluster, order);
      await cluster.faults.applied();
    }
    return { kind: "done", faults: cluster.faults.inForce() };
  } catch (error) {
    return { kind: "refused", reason: errorMessage(error) };
  }
}

async function execute(cluster: ActionTarget, order: DashboardAction): Promise<unknown> {
  const { faults, members } = cluster;
  if ("proxy" in order) return executeOnProxy(faults, order);
  if (!("member" in order)) {
    if (order.kind === "mend") return faults.heal();
    if (members.length < membersMax) return cluster.addMember();
    throw new RangeError(`cannot add a member: one process runs at most ${membersMax} members`);
  }
  const member = find(members, order.member);
  const others = members.filter((other) => other !== member);
  function peersOf(peer: string): readonly MemberHandle[] {
    requireLinks("this fault", members);
    return peer === "" ? others : [find(members, peer)];
  }
  switch (order.kind) {
    case "kill":
      if (others.some(({ state }) => state === "serving")) return member.kill();
      throw new RangeError(
        `cannot kill ${member.name}: the dashboard needs at least one running member`,
      );
    case "restart":
      if (member.state !== "serving") return member.restart();
      throw new RangeError(`cannot restart ${member.name}: it is running; kill it first`);
    case "pause":
      return faults.pause(member.name, pauseMs);
    case "isolate":
      for (const { name } of peersOf("")) faults.partition(member.name, name);
      return;
    case "cut":
      return faults.partition(member.name, find(members, order.peer).name);
    case "cutOneWay":
      return faults.partition(member.name, find(members, order.peer).name, "oneWay");
    case "hangDisk":
    case "fillDisk":
      return faults[order.kind](member.name);
    case "slowDisk":
      return faults.slowDisk(member.name, order.latencyMs);
    case "flap":
      for (const { name } of peersOf(order.peer)) faults.flap(member.name, name, order.periodMs);
      return;
    case "slowLink": {
      const { latencyMs, jitterMs, bytesPerSecond } = order;
      for (const { name } of peersOf(order.peer))
        faults.slowLink(member.name, name, { latencyMs, jitterMs, bytesPerSecond });
      return;
    }
    case "remove":
      return cluster.removeMember(member.id);
  }
}

async function executeOnProxy({ proxies }: Faults, order: ProxyAction): Promise<unknown> {
  switch (order.kind) {
    case "openProxy":
      // The command also looks up the endpoints of an existing proxy.
      if (order.port === 0 && proxies.all.some(({ name }) => name === order.proxy)) return;
      return proxies.open({ name: order.proxy, port: order.port });
    case "isolateClient":
      return proxies.find(order.proxy).isolate();
    case "resetClient":
      return proxies.find(order.proxy).reset();
    case "loseResponse":
      return proxies.find(order.proxy).loseResponse();
    case "delayClient": {
      const { latencyMs, jitterMs, bytesPerSecond } = order;
      return proxies.find(order.proxy).delay({ latencyMs, jitterMs, bytesPerSecond });
    }
  }
}

function find(members: readonly MemberHandle[], id: string): MemberHandle {
  const found = members.find((member) => member.id.toString(16) === id);
  if (found === undefined) throw new RangeError(`unknown member ID ${JSON.stringify(id)}`);
  return found;
}
