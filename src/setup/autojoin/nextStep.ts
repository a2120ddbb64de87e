// Decides from a container's volume, the other containers and the platform's records whether it
// restarts its member, joins, or creates the cluster (docs/guide/containers.md).

import { errorReason, type Json, textField } from "../../pki/protocol.ts";
import { saveCommand } from "../../protocol/agreementText.ts";
import { differ } from "../../protocol/clusterIds.ts";
import { isInUse } from "../../storage/directory/dataDir.ts";
import type { DataMarker } from "../../storage/directory/markerFile.ts";
import type { LocalMember } from "../localMember.ts";
import type { RecoveryRequest } from "../recoveryRequest.ts";
import type { Reporter } from "../reporter.ts";
import { OtherClusterError, recordedCluster } from "./clusterRecord.ts";
import type { Group } from "./group.ts";

export interface Container {
  readonly local: LocalMember;
  readonly group: Group;
  /** The request of `--from-backup`. Only member 0 has one. */
  readonly recovery: RecoveryRequest | undefined;
  readonly reporter: Reporter;
}

type Step =
  | { readonly kind: "restart" | "create" }
  | { readonly kind: "join"; readonly token: string; readonly listed: Json };

async function readOwnMarker(local: LocalMember): Promise<DataMarker | undefined> {
  const found = isInUse(local.dataDir) ? await local.inspect() : undefined;
  return found?.kind === "ours" ? found.marker : undefined;
}

/** The response to the question `state`. */
export async function readContainerState(local: LocalMember): Promise<Json> {
  const marker = await readOwnMarker(local);
  return { isEmpty: marker === undefined, clusterId: marker?.clusterId.toString(16) };
}

/** @throws {Error} with the reason if the container has to wait. */
export async function nextStep(container: Container): Promise<Step> {
  const { local, group } = container;
  const action = await local.actionFor("autojoin");
  if (action === "restart") return restart(container);

  const size = await group.platform.size();
  if (group.ordinal >= size) {
    throw new Error(`member ${group.ordinal} is not part of a cluster of ${size}`);
  }

  const { withData, reasons } = await askOthers(group, size);
  if (action === "adopt") {
    await checkNoOtherCluster(local, withData);
  } else if (withData.size > 0) {
    return join(group, [...withData.keys()], reasons);
  } else if (group.ordinal > 0) {
    throw new Error(["no member with data responds", ...reasons].join("; "));
  }

  // A member that does not respond may have data.
  if (reasons.length > 0) {
    throw new Error(`all members must respond before a cluster is created: ${reasons.join("; ")}`);
  }
  if (action === "joinOrCreate") await checkMayCreate(container, size);
  return { kind: "create" };
}

/** A restart needs neither the other members nor the platform. `Resizer` repeats the comparison. */
async function restart({ local, group: { platform } }: Container): Promise<Step> {
  const recorded = await recordedCluster(platform).catch(() => undefined);
  const { clusterId } = await readContainerState(local);
  const own = { clusterId: `${clusterId}`, historyId: (await local.record()).historyId };
  if (recorded && differ(own, recorded)) throw new OtherClusterError(platform, own, recorded);
  return { kind: "restart" };
}

interface Others {
  /** The cluster ID of each host that has data. */
  readonly withData: ReadonlyMap<string, unknown>;
  /** The error of each host that does not respond. */
  readonly reasons: readonly string[];
}

async function askOthers(group: Group, size: number): Promise<Others> {
  const hosts = group.others(size);
  const states = await Promise.allSettled(
    hosts.map((host) => group.coordination.ask(host, "state")),
  );

  const withData = new Map<string, unknown>();
  const reasons: string[] = [];
  for (const [at, state] of states.entries()) {
    if (state.status === "rejected") reasons.push(errorReason(state.reason));
    else if (state.value.isEmpty !== true) withData.set(hosts[at] ?? "", state.value.clusterId);
  }
  return { withData, reasons };
}

async function join(
  group: Group,
  hosts: readonly string[],
  known: readonly string[],
): Promise<Step> {
  const reasons = [...known];
  for (const host of hosts) {
    try {
      const listed = await group.coordination.ask(host, "token");
      return { kind: "join", token: textField(listed, "token"), listed };
    } catch (error) {
      reasons.push(errorReason(error));
    }
  }
  throw new Error(`other members have data, but none can add this one: ${reasons.join("; ")}`);
}

async function checkNoOtherCluster(
  local: LocalMember,
  withData: Others["withData"],
): Promise<void> {
  const { clusterId, peers = [] } = (await readOwnMarker(local)) ?? {};
  // Two restores with the same flags have the same cluster ID. An equal ID therefore counts as the
  // same cluster only if the snapshot was restored for several members.
  const others = [...withData].filter(
    ([, id]) => peers.length < 2 || id !== clusterId?.toString(16),
  );
  if (others.length === 0) return;

  throw new Error(
    `this volume holds a restored snapshot, which starts a new cluster, but ${others.map(([host]) => host).join(", ")} still have data: save the side that you give up with ${saveCommand}. Then delete their volumes to use the snapshot, or this one to join their cluster`,
  );
}

async function checkMayCreate({ local, group, recovery }: Container, size: number): Promise<void> {
  const { platform } = group;
  if (recovery !== undefined) {
    if ((await platform.read("recovered")) !== recovery.id) return;
    throw new Error(
      `none of the ${size} members has data, but this --from-backup has been used, or was already set while the cluster served: start the members that have the data, or check the recovery flags and ${platform.deleteHint("recovered")} to restore again`,
    );
  }

  if ((await platform.read("created")) === undefined) return;
  // The cluster is recorded before its first start, which may have been interrupted.
  if ((await local.phase()) === "creating") return;
  throw new Error(
    `a cluster existed here, but none of the ${size} members has its data: start the members that have it, pass --from-backup, or ${platform.deleteHint("created")} to create an empty cluster`,
  );
}
