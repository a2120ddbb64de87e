// Causes on one member of a cluster that the benchmark did not start: the faults of
// `quorlet fault`, and slow hardware under one process.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { ControlGroups } from "../../../bench/conditions/controlGroups.ts";
import { buildSlowDisk, SlowDisks } from "../../../bench/failover/slowDisk.ts";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { GrpcConnection } from "../../../bench/load/grpcConnection.ts";
import { callMethod, paths } from "../../../bench/load/requests.ts";
import { serverEntry } from "../../support/paths.ts";
import { type Case, explain } from "./case.ts";

const roles = ["leader", "follower"] as const;
type Role = (typeof roles)[number];

interface Fault {
  /**
   * Commands of `quorlet fault`. MEMBER has the role, PEER has the other one, and PROXY leads to
   * all.
   */
  readonly commands: string;
  readonly causes: Case["causes"];
  /** Injected during the measurement, because the benchmark could not start otherwise. */
  readonly isLate?: true;
  readonly load?: string;
}

const closedLoop = "put --duration 3s --warmup-time 0s";
const withTarget = `${closedLoop} --rate 300 --p99 50ms`;

// biome-ignore format: one row per case
const faults: readonly Fault[] = [
  { commands: "slow-disk MEMBER", causes: ["disk"] },
  { commands: "slow-disk MEMBER", causes: ["disk"], load: withTarget },
  { commands: "slow-disk MEMBER", causes: ["disk", "unclear"], load: withTarget, isLate: true },
  { commands: "slow-link MEMBER --latency 40ms", causes: ["round trip"] },
  { commands: "slow-link MEMBER --latency 40ms", causes: ["round trip"], load: withTarget },
  { commands: "slow-link MEMBER --jitter 80ms", causes: ["round trip", "unclear"] },
  { commands: "slow-link MEMBER --bandwidth 100000", causes: ["round trip", "unclear"] },
  { commands: "delay-client PROXY --latency 40ms", causes: ["round trip"] },
  { commands: "delay-client PROXY --bandwidth 20000", causes: ["round trip", "unclear"] },
  ...[
    "hang-disk MEMBER", "fill-disk MEMBER", "pause MEMBER", "kill MEMBER", "kill MEMBER, restart MEMBER",
    "partition MEMBER", "partition MEMBER PEER --one-way", "flap MEMBER --period 1s",
    "isolate-client PROXY", "reset-client PROXY", "lose-response PROXY",
  ].map((commands): Fault => ({ commands, causes: ["unclear"], isLate: true })),
];

async function statusOf(endpoint: string): Promise<{ isLeader: boolean; revision: bigint }> {
  using connection = await GrpcConnection.open(endpoint, {});
  const status = await callMethod(connection, paths.status);
  const header = status.part("header") ?? assert.fail();
  return {
    isLeader: status.id("leader") === header.id("member_id"),
    revision: header.id("revision"),
  };
}

async function indexOf(role: Role, { endpoints }: ProcessCluster): Promise<number> {
  const statuses = await Promise.all(endpoints.map(statusOf));
  return statuses.findIndex(({ isLeader }) => isLeader === (role === "leader"));
}

async function withFault(
  { commands, isLate, load = closedLoop }: Fault,
  role: Role,
): ReturnType<Case["run"]> {
  await using cluster = await ProcessCluster.start({ threads: true, flags: ["--ui", "write"] });
  const member = `m${1 + (await indexOf(role, cluster))}`;
  const peerAt = await indexOf(role === "leader" ? "follower" : "leader", cluster);
  const peerEndpoint = cluster.endpoints[peerAt] ?? "";
  const fault = async (command: string): Promise<string> => {
    const words = command
      .replace("MEMBER", member)
      .replace("PEER", `m${1 + peerAt}`)
      .replace("PROXY", "bench");
    const args = [serverEntry, "fault", ...words.split(" "), "--endpoints", peerEndpoint];
    return (await promisify(execFile)(process.execPath, args)).stdout.trim();
  };
  const hasProxy = commands.includes("PROXY");
  const endpoints = hasProxy ? await fault("proxy PROXY") : cluster.endpoints.join();
  if (!isLate) await fault(commands);
  let hasEnded = false;
  // The command of a late fault must start in time, and a hung disk is reported only after seconds.
  const outcome = explain(
    `${isLate ? load.replace("3s", "8s") : load} --endpoints ${endpoints}`,
  ).finally(() => {
    hasEnded = true;
  });
  if (isLate) {
    while (!hasEnded && (await statusOf(peerEndpoint)).revision < 50n) await delay(50);
    for (const command of commands.split(", ")) await fault(command);
    // The benchmark can then remove its keys without waiting for timeouts.
    await Promise.race([outcome, delay(7_000)]);
    await fault("heal");
  }
  // The bandwidth of the leader delays all members alike, and is not measured.
  const isShared = role === "leader" && commands.includes("--bandwidth");
  return { ...(await outcome), mentions: hasProxy || isShared ? undefined : member };
}

async function withHardware(cause: "disk" | "CPU limit", role: Role): ReturnType<Case["run"]> {
  const disks = new SlowDisks();
  const library = buildSlowDisk() ?? assert.fail("cc is required");
  using groups = new ControlGroups();
  await using cluster = await ProcessCluster.start({ env: (at) => disks.environment(at, library) });
  const at = await indexOf(role, cluster);
  if (cause === "disk") disks.setDelay(at, 60);
  else groups.create({ cores: 0.1 }).add(cluster.pid(at));
  const outcome = await explain(`${closedLoop} --endpoints ${cluster.endpoints.join()}`);
  return { ...outcome, mentions: cluster.member(at).name };
}

export const existingClusterCases: readonly Case[] = [
  {
    name: "dev --rtt",
    causes: ["round trip"],
    run: async () => {
      await using cluster = await ProcessCluster.start({ threads: true, flags: ["--rtt", "80ms"] });
      return await explain(`${closedLoop} --endpoints ${cluster.endpoints.join()}`);
    },
  },
  ...roles.flatMap((role) =>
    (["disk", "CPU limit"] as const).map((cause) => ({
      name: `${cause} of the ${role}'s process`,
      causes: [cause],
      run: () => withHardware(cause, role),
    })),
  ),
  ...faults.flatMap((fault) =>
    (fault.commands.includes("MEMBER") ? roles : roles.slice(1)).map((role) => ({
      name: `fault ${fault.commands.replaceAll("MEMBER", role)}${fault.load ? ", with --p99" : ""}${fault.isLate ? ", during the run" : ""}`,
      causes: fault.causes,
      run: () => withFault(fault, role),
    })),
  ),
];
