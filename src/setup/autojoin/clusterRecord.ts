// What the platform records about the cluster, outside the members' volumes: which cluster serves
// here, and which recovery flags have been used (docs/guide/containers.md).
import { saveCommand } from "../../protocol/agreementText.ts";
import { type ClusterIds, idsText } from "../../protocol/clusterIds.ts";
import type { Platform } from "./platform.ts";

/**
 * @returns undefined if no cluster has served, or a release before 0.5.0 recorded it without IDs.
 */
export async function recordedCluster(platform: Platform): Promise<ClusterIds | undefined> {
  const text = (await platform.read("created")) ?? "";
  const [, clusterId, historyId] = /^cluster (\w+)(?: with history (\w+))?$/.exec(text) ?? [];
  return clusterId === undefined ? undefined : { clusterId, historyId };
}

export const recordCluster = (platform: Platform, ids: ClusterIds): Promise<void> =>
  platform.write("created", idsText(ids));

export class OtherClusterError extends Error {
  constructor(platform: Platform, own: ClusterIds, recorded: ClusterIds) {
    super(
      `this volume belongs to another cluster: it has ${idsText(own)}, but ${idsText(recorded)} serves here. To join that cluster, save this volume's data with ${saveCommand}, and then delete the volume. If that cluster is obsolete, stop its members and ${platform.deleteHint("created")}`,
    );
  }
}
