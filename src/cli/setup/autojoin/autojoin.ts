// `quorlet autojoin`: decides whether a container restarts its member, joins, or creates the
// cluster, and then runs `join` or `init` (docs/guide/containers.md).
import { rename, rm } from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { StartError } from "../../../base/startError.ts";
import { exitOnSignal } from "../../../cluster/shutdownSignals.ts";
import { type Json, reasonOf } from "../../../server/enrollment/protocol.ts";
import { inspectDataDir, isInUse, nestedName } from "../../../storage/directory/dataDir.ts";
import { usageError } from "../../flags/serverSyntax.ts";
import type { ServerCommand } from "../../serve/command.ts";
import { printInfo, printWarning } from "../../serve/print.ts";
import { exportBundle } from "../authorityBundle.ts";
import { setupCommands } from "../commandTable.ts";
import type { LocalMember } from "../localMember.ts";
import { initMember, joinMember, validateFlags } from "../member.ts";
import { memberFlags } from "../memberFlags.ts";
import { recoveryVariables } from "../recoveryFlags.ts";
import { autojoinRecovery } from "../recoveryRequest.ts";
import { parseSetupLine, type SetupLine } from "../setupLine.ts";
import { differ, idsIn, recordCluster } from "./clusterRecord.ts";
import { Group } from "./group.ts";
import { type Container, nextStep, stateOf, volumeKind } from "./nextStep.ts";
import { SharedDirectory } from "./platform.ts";
import { currentMembers, Resizer } from "./resizer.ts";

const retryMs = 1_000;
const tokenTtlMs = 300_000;
/** Leaves more than the default of --join-timeout. */
const tokenReuseMs = 180_000;

export async function autojoinMember(local: LocalMember, line: SetupLine): Promise<ServerCommand> {
  const { settings } = line;
  const group = new Group(settings);
  // Invalid flags must be reported before the wait for other members.
  memberFlags(line);
  for (const flag of ["wal-dir", "force-new-cluster"].filter((one) => settings.isSet(one))) {
    throw usageError(`${settings.sourceOf(flag)} cannot be used with autojoin`);
  }
  if (group.platform instanceof SharedDirectory && group.ordinal === 0) {
    await group.platform.publish(settings.integer("size"));
  }
  if (settings.isSet("secret-file")) group.coordination.readKey();
  const recovery = group.ordinal === 0 ? autojoinRecovery(line, process.env) : undefined;
  await checkNotMoved(local, line, group);
  const resizer = new Resizer(local, group, recovery?.id);
  const currentToken = tokenSource(local);
  let isPrepared = false;
  await group.coordination.listen(group.host, async (question) => {
    if (question === "state") return stateOf(local);
    if (!isPrepared) throw new Error("its member is not running");
    if (question === "members") return currentMembers(local);
    if (question === "authorities") return exportBundle(local);
    if (question !== "token") throw new Error("unknown request");
    const listed = await currentMembers(local);
    await resizer.checkCluster(listed);
    return { ...listed, token: await currentToken() };
  });
  const { args, environment } = await prepare({ local, group, recovery }, line);
  isPrepared = true;
  void resizer.run();
  return { args, environment, beforeStop: () => resizer.beforeStop() };
}

/** Reuses tokens, so that a container that keeps restarting cannot reach the limit on their number. */
function tokenSource(local: LocalMember): () => Promise<string> {
  let last = { token: "", ca: "", createdMs: 0 };
  return async () => {
    const [ca, nowMs] = [local.pki.read("peer-ca").cert, Date.now()];
    if (ca !== last.ca || Math.abs(nowMs - last.createdMs) > tokenReuseMs) {
      last = { token: await local.createToken(tokenTtlMs), ca, createdMs: nowMs };
    }
    return last.token;
  };
}

async function prepare(container: Container, line: SetupLine): Promise<ServerCommand> {
  const { local, group, recovery } = container;
  const { platform } = group;
  const lineOf = (name: "init" | "join", more: readonly string[] = []): SetupLine => {
    const isOwn = (flag: string): boolean =>
      flag in recoveryVariables ||
      (flag in setupCommands.autojoin.flags && !(flag in setupCommands[name].flags));
    const flags = [...line.given].filter(([flag]) => !isOwn(flag));
    const args = flags.map(([flag, text]) => `--${flag}=${text}`);
    return parseSetupLine(name, [...args, ...more], process.env);
  };
  const step = await retry(() => nextStep(container));
  if (step.kind === "restart") {
    if (recovery) printInfo("This member has data, so --from-backup is not used.");
    return joinMember(local, lineOf("join"));
  }
  if (step.kind === "join") {
    if ((await local.record()).removed) await discardRemoved(local, step.listed);
    if (local.hasRecord) await local.update({ historyId: undefined });
    const lost = group.membersIn(step.listed).find(({ ordinal }) => ordinal === group.ordinal);
    printInfo(lost ? `Replacing the lost member ${lost.id}.` : "Joining the cluster.");
    const replace = lost ? [`--replace=${lost.id}`] : [];
    return joinMember(local, lineOf("join", [step.token, ...replace]));
  }
  printInfo("No other member has data: creating the cluster.");
  const request = isInUse(local.dataDir) ? undefined : recovery;
  const command = await initMember(local, lineOf("init"), request);
  await local.update({ historyId: undefined });
  const { clusterId = (await local.record()).firstStart?.clusterId } = await stateOf(local);
  // The records precede the first write, after which the volume can be lost at any moment.
  await retry(async () => {
    await recordCluster(platform, { clusterId: `${clusterId}` });
    if (recovery) await platform.write("recovered", recovery.id);
  });
  return command;
}

/** Prints each new reason to wait. */
async function retry<T>(attempt: () => Promise<T>): Promise<T> {
  const restoreSignals = exitOnSignal();
  for (let previous = ""; ; await sleep(retryMs)) {
    try {
      const result = await attempt();
      restoreSignals();
      return result;
    } catch (error) {
      const reason = reasonOf(error);
      if (reason !== previous) printWarning(`waiting: ${reason}`);
      previous = reason;
    }
  }
}

/**
 * A volume under another address may be a copy, whose original is only restarting. The two cannot be
 * distinguished, so the operator must name the old address.
 */
async function checkNotMoved(local: LocalMember, line: SetupLine, group: Group): Promise<void> {
  const { peerUrls: stored, isMoving } = await local.record();
  if (stored === undefined || (await volumeKind(local)) !== "member") return;
  const wanted = validateFlags(local, line).server.advertisePeerUrls.map(({ text }) => text);
  const from = line.settings.text("move-from").replace("{}", `${group.ordinal}`).toLowerCase();
  const [old = ""] = stored.map((url) => url.replace("https://", ""));
  if (stored.join() === wanted.join()) {
    // An earlier release may have begun a move that nobody requested.
    if (!isMoving || from !== "") return;
    throw new StartError(
      `the member in ${local.dataDir} has not finished its move to ${old}. If the volume is a copy, delete it. Otherwise, pass --move-from with the old address`,
    );
  }
  if ([old, old.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1")].includes(from)) return;
  throw new StartError(
    `${local.dataDir} belongs to the member at ${stored.join()}, but this container is ${wanted.join()}. If the volume is a copy, delete it; --from-backup creates an independent cluster with the same keys and values. To move the member of the original cluster here, pass --move-from ${old}`,
  );
}

/**
 * Deletes what a removed member left, now that its cluster has shown a quorum. The record of the
 * removal is deleted last, so an interrupted call is repeated.
 */
async function discardRemoved(local: LocalMember, listed: Json): Promise<void> {
  const { dataDir } = local;
  await local.lock();
  const found = await inspectDataDir(dataDir);
  const discarded = path.join(local.pki.path, "discarded");
  if (found.kind === "ours") {
    const { historyId } = await local.record();
    if (differ({ clusterId: found.marker.clusterId.toString(16), historyId }, idsIn(listed))) {
      throw new StartError(
        `${dataDir} holds the data of a different cluster: delete this volume to join the running one`,
      );
    }
    printInfo("Deleting the data of the member that was removed.");
    await rename(path.join(dataDir, nestedName), discarded);
  }
  await rm(discarded, { recursive: true, force: true });
  await rm(local.pki.file("member.json"));
}
