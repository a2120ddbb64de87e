// `quorlet autojoin`: decides whether a container restarts its member, joins, or creates the
// cluster, and then runs `join` or `init` (docs/guide/containers.md).
import { rename, rm } from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { StartError } from "../../../base/startError.ts";
import { exitOnSignal } from "../../../cluster/shutdownSignals.ts";
import { type Json, reasonOf, textField } from "../../../server/enrollment/protocol.ts";
import { inspectDataDir, isInUse, nestedName } from "../../../storage/directory/dataDir.ts";
import { usageError } from "../../flags/serverSyntax.ts";
import type { ServerCommand } from "../../serve/command.ts";
import { printInfo, printWarning } from "../../serve/print.ts";
import { setupCommands } from "../commandTable.ts";
import type { LocalMember } from "../localMember.ts";
import { initMember, joinMember } from "../member.ts";
import { memberFlags } from "../memberFlags.ts";
import { parseSetupLine, type SetupLine } from "../setupLine.ts";
import { Group } from "./group.ts";
import { SharedDirectory } from "./platform.ts";
import { currentMembers, Resizer } from "./resizer.ts";

const retryMs = 1_000;
const tokenTtlMs = 300_000;
/** Leaves more than the default of --join-timeout. */
const tokenReuseMs = 180_000;

type Step =
  | { readonly kind: "create" }
  | { readonly kind: "join"; readonly token: string; readonly listed: Json };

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
  const resizer = new Resizer(local, group);
  const currentToken = tokenSource(local);
  let isPrepared = false;
  await group.coordination.listen(group.host, async (question) => {
    if (question === "state") return { isEmpty: !isInUse(local.dataDir) };
    if (!isPrepared) throw new Error("its member is not running");
    if (question === "members") return currentMembers(local);
    if (question !== "token") throw new Error("unknown request");
    const listed = await currentMembers(local);
    await resizer.markCreated();
    return { ...listed, token: await currentToken() };
  });
  const { args, environment } = await prepare(local, line, group);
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

async function prepare(local: LocalMember, line: SetupLine, group: Group): Promise<ServerCommand> {
  const lineOf = (name: "init" | "join", more: readonly string[]): SetupLine => {
    const isOwn = (flag: string): boolean =>
      flag in setupCommands.autojoin.flags && !(flag in setupCommands[name].flags);
    const flags = [...line.given].filter(([flag]) => !isOwn(flag));
    const args = flags.map(([flag, text]) => `--${flag}=${text}`);
    return parseSetupLine(name, [...args, ...more], process.env);
  };
  const { removed, localUrl } = await local.record();
  // A restart depends on neither the platform nor the other members.
  if (!removed && localUrl !== undefined && isInUse(local.dataDir)) {
    return joinMember(local, lineOf("join", []));
  }
  const restoreSignals = exitOnSignal();
  const step = await waitForStep(local, group).finally(restoreSignals);
  if (step.kind === "create") {
    printInfo("No other member has data: creating the cluster.");
    return initMember(local, lineOf("init", []));
  }
  if (removed) await discardRemoved(local, step.listed);
  const lost = group.membersIn(step.listed).find(({ ordinal }) => ordinal === group.ordinal);
  printInfo(lost ? `Replacing the lost member ${lost.id}.` : "Joining the cluster.");
  return joinMember(local, lineOf("join", [step.token, ...(lost ? [`--replace=${lost.id}`] : [])]));
}

async function waitForStep(local: LocalMember, group: Group): Promise<Step> {
  for (let previous = ""; ; await sleep(retryMs)) {
    try {
      return await nextStep(local, group);
    } catch (error) {
      const reason = reasonOf(error);
      if (reason !== previous) printWarning(`waiting: ${reason}`);
      previous = reason;
    }
  }
}

/** @throws the reason to wait. */
async function nextStep(local: LocalMember, group: Group): Promise<Step> {
  const { ordinal, platform, coordination } = group;
  const size = await platform.size();
  if (ordinal >= size) throw new Error(`member ${ordinal} is not part of a cluster of ${size}`);
  const hosts = group.others(size);
  const states = await Promise.allSettled(hosts.map((host) => coordination.ask(host, "state")));
  const reasons = states.flatMap((one) => (one.status === "rejected" ? reasonOf(one.reason) : []));
  const withData = hosts.filter((_, at) => {
    const state = states[at];
    return state?.status === "fulfilled" && state.value.isEmpty !== true;
  });
  for (const host of withData) {
    try {
      const listed = await coordination.ask(host, "token");
      return { kind: "join", token: textField(listed, "token"), listed };
    } catch (error) {
      reasons.push(reasonOf(error));
    }
  }
  if (withData.length > 0) {
    throw new Error(`other members have data, but none can add this one: ${reasons.join("; ")}`);
  }
  if (ordinal > 0) throw new Error(["no member with data responds", ...reasons].join("; "));
  // A member that does not respond may have data.
  if (reasons.length > 0) {
    throw new Error(`all members must respond before a cluster is created: ${reasons.join("; ")}`);
  }
  const isRestored = isInUse(local.dataDir) && !(await local.record()).removed;
  if (isRestored || !(await platform.wasCreated())) return { kind: "create" };
  throw new Error(
    `a cluster existed here, but none of the ${size} members has its data: start the members that have it, restore a snapshot, or ${platform.resetHint} to create an empty cluster`,
  );
}

/**
 * Deletes what a removed member left, now that its cluster has shown a quorum. The record of the
 * removal is deleted last, so an interrupted call is repeated.
 */
async function discardRemoved(local: LocalMember, { clusterId }: Json): Promise<void> {
  const { dataDir } = local;
  await local.lock();
  const found = await inspectDataDir(dataDir);
  const discarded = path.join(local.pki.path, "discarded");
  if (found.kind === "ours") {
    if (found.marker.clusterId.toString(16) !== clusterId) {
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
