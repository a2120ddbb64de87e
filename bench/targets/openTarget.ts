// Starts or finds whom the load goes to: a cluster of our own, an etcd started for the comparison, or a running one.

import { ProcessCluster } from "../harness/processCluster.ts";
import { type Program, quorlet, requireEtcd } from "../harness/programs.ts";
import type { BenchOptions } from "../options.ts";
import { buildCommit } from "./commit.ts";
import { embeddedTarget } from "./embedded.ts";
import { foreignTarget, type Target } from "./target.ts";
import { withUsers } from "./users.ts";
import { startZooKeeper } from "./zookeeper.ts";

export async function openTarget(options: BenchOptions): Promise<Target> {
  const { endpoints, pids, label, embedded } = options;
  if (endpoints.length > 0) {
    if (embedded) throw new Error("--embedded needs a cluster of our own, not --endpoints");
    return foreignTarget(label ?? endpoints.join(","), endpoints, pids);
  }
  if (embedded) return await embeddedTarget(options);
  return await start(
    { ...quorlet, name: label ?? (options.transport === "ws" ? "quorlet ws" : "quorlet") },
    options,
  );
}

async function start(
  program: Program,
  { members, transport, memory, dataDir }: BenchOptions,
): Promise<Target> {
  const flags = memory ? ["--memory"] : [];
  const cluster = await ProcessCluster.start({
    program,
    members,
    dataDir,
    flags,
    threads: transport !== "ws",
  });
  return {
    ...foreignTarget(cluster.name, cluster.endpoints, cluster.pids),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

export type OpenSide = () => Promise<Target>;

/** Our side, and the other one if a comparison is asked for. */
export function sidesToOpen(options: BenchOptions): readonly OpenSide[] {
  const { peer, against, againstPids, againstLabel } = options;
  const ours = () => openTarget(options);
  if (against.length > 0)
    return [ours, async () => foreignTarget(againstLabel, against, againstPids)];
  return peer === undefined ? [ours] : [ours, peerOf(peer, options)];
}

/** The peer has a temporary folder of its own. */
function peerOf(peer: string, { dataDir: _, ...options }: BenchOptions): OpenSide {
  const [, kind, path] = /^(\w+)(?:=(.+))?$/.exec(peer) ?? [];
  switch (kind) {
    case "etcd":
      return () => start(requireEtcd(path), options);
    case "zookeeper":
      return () => startZooKeeper(options.members, path);
    case "users":
      return async () => await withUsers(await start({ ...quorlet, name: "with users" }, options));
    case "commit": {
      if (options.embedded || options.transport === "ws")
        throw new Error("--peer commit goes with neither --embedded nor --transport ws");
      const { name, entry } = buildCommit(path ?? "HEAD");
      return () => start({ kind: "quorlet", name, path: entry }, options);
    }
    default:
      throw new Error(`--peer knows etcd, zookeeper, commit and users, not ${peer}`);
  }
}
