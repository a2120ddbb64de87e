// Starts or finds whom the load goes to: a cluster of our own, an etcd started for the comparison, or a running one.
import type { BenchOptions } from "../options.ts";
import { buildCommit } from "./commit.ts";
import { embeddedTarget } from "./embedded.ts";
import { startEtcd } from "./etcd.ts";
import { ownProcesses, ownThreads } from "./own.ts";
import { foreignTarget, type Target } from "./target.ts";
import { withUsers } from "./users.ts";
import { startZooKeeper } from "./zookeeper.ts";

export async function openTarget(options: BenchOptions): Promise<Target> {
  const { endpoints, pids, label, embedded, transport } = options;
  if (endpoints.length > 0) {
    if (embedded) throw new Error("--embedded needs a cluster of our own, not --endpoints");
    return foreignTarget(label ?? endpoints.join(","), endpoints, pids);
  }
  if (embedded) return await embeddedTarget(options);
  return transport === "ws" ? await ownProcesses(options) : await ownThreads(options);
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
      return () => startEtcd({ ...options, ...(path && { path }) });
    case "zookeeper":
      return () => startZooKeeper(options.members, path);
    case "users":
      return async () => await withUsers(await ownThreads({ ...options, label: "with users" }));
    case "commit": {
      if (options.embedded || options.transport === "ws")
        throw new Error("--peer commit goes with neither --embedded nor --transport ws");
      const { name, entry } = buildCommit(path ?? "HEAD");
      return () => ownThreads({ ...options, label: name }, entry);
    }
    default:
      throw new Error(`--peer knows etcd, zookeeper, commit and users, not ${peer}`);
  }
}
