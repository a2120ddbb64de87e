// `quorlet autojoin`: decides whether a container restarts its member, joins, or creates the
// cluster, and then runs `join` or `init` (docs/guide/containers.md).
import { setTimeout as sleep } from "node:timers/promises";
import { exitOnSignal } from "../../cluster/shutdownSignals.ts";
import { flagsOfCommand } from "../../commandLine/catalog/commandFlags.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { errorReason } from "../../pki/protocol.ts";
import { exportBundle } from "../../setup/authorityBundle.ts";
import { recordCluster } from "../../setup/autojoin/clusterRecord.ts";
import { type Container, nextStep, readContainerState } from "../../setup/autojoin/nextStep.ts";
import { SharedDirectory } from "../../setup/autojoin/platform.ts";
import { Resizer } from "../../setup/autojoin/resizer.ts";
import { tokenSource } from "../../setup/autojoin/tokenSource.ts";
import { checkNotMoved, discardRemoved } from "../../setup/autojoin/volume.ts";
import type { LocalMember } from "../../setup/localMember.ts";
import { RepeatedWarning } from "../../telemetry/repeatedWarning.ts";
import { printInfo, printWarning } from "../output/print.ts";
import { reporter } from "../output/reporter.ts";
import type { ServerCommand } from "../serve/command.ts";
import { Settings } from "../settings/settings.ts";
import { readGroup } from "./groupFlags.ts";
import { initMember, joinMember, validateFlags } from "./member.ts";
import { prepareProductionWhenReady } from "./production.ts";
import { autojoinRecovery } from "./recoveryRequest.ts";
import type { SetupLine } from "./setupLine.ts";

type Line = SetupLine<"autojoin">;

const retryMs = 1_000;

export async function autojoinMember(local: LocalMember, line: Line): Promise<ServerCommand> {
  const { settings } = line;
  const group = readGroup(settings);
  // Invalid flags must be reported before the wait for other members.
  const { peerUrls } = validateFlags(local, asLineOf("init", line)).member.urls;
  const conflict = settings.firstSet("wal-dir", "force-new-cluster", "arbiter");
  if (conflict !== undefined) {
    throw usageError(`${settings.sourceOf(conflict)} cannot be used with autojoin`);
  }

  if (group.platform instanceof SharedDirectory && group.ordinal === 0) {
    await group.platform.publish(settings.integer("size"));
  }
  if (settings.isSet("secret-file")) group.coordination.readKey();

  const recovery = group.ordinal === 0 ? autojoinRecovery(line, process.env) : undefined;
  // Only member 0 applies --production, so that no two members make the same change at once.
  const isProduction = settings.bool("production") && group.ordinal === 0;
  const container = { local, group, recovery, reporter };
  await checkNotMoved(container, peerUrls, settings.text("move-from"));

  const resizer = new Resizer(container);
  const currentToken = tokenSource(local);
  let isPrepared = false;
  await group.coordination.listen(group.host, async (question) => {
    if (question === "state") return readContainerState(local);
    if (!isPrepared) throw new Error("its member is not running");
    if (question === "members") return local.currentMembers();
    if (question === "authorities") return exportBundle(local);
    if (question !== "token") throw new Error("unknown request");

    const listed = await local.currentMembers();
    await resizer.checkCluster(listed);
    return { ...listed, token: await currentToken() };
  });

  const command = await prepare(container, line);
  isPrepared = true;
  void resizer.run();
  if (isProduction) void prepareProductionWhenReady(local);
  return { settings: command.settings, beforeStop: () => resizer.beforeStop() };
}

/** The flags that only the other command has get their defaults. */
function asLineOf<Word extends "init" | "join">(word: Word, line: Line): SetupLine<Word> {
  const settings = new Settings(flagsOfCommand(word), line.settings.given);
  return { ...line, word, settings } as unknown as SetupLine<Word>;
}

async function prepare(container: Container, line: Line): Promise<ServerCommand> {
  const { local, group, recovery } = container;
  const { platform } = group;

  // Waiting cannot repair a volume that is damaged or has a newer format.
  await readContainerState(local);
  await local.phase();

  const step = await retry(() => nextStep(container));
  if (step.kind === "restart") {
    if (recovery) printInfo("This member has data, so --from-backup is not used.");
    return joinMember(local, asLineOf("join", line));
  }

  if (step.kind === "join") {
    if ((await local.phase()) === "removed") await discardRemoved(container, step.listed);
    if (local.hasRecord) await local.update({ historyId: undefined });
    const lost = group.membersIn(step.listed).find(({ ordinal }) => ordinal === group.ordinal);
    printInfo(lost ? `Replacing the lost member ${lost.id}.` : "Joining the cluster.");
    const join = asLineOf("join", line);
    const settings = join.settings.with("replace", lost?.id ?? "");
    return joinMember(local, { ...join, settings, operands: [step.token] });
  }

  printInfo("No other member has data: creating the cluster.");
  const request = (await local.actionFor("autojoin")) === "adopt" ? undefined : recovery;
  const command = await initMember(local, asLineOf("init", line), request);
  await local.update({ historyId: undefined });

  const { clusterId = (await local.record()).firstStart?.clusterId } =
    await readContainerState(local);
  // The records precede the first write, after which the volume can be lost at any moment.
  await retry(async () => {
    await recordCluster(platform, { clusterId: `${clusterId}` });
    if (recovery) await platform.write("recovered", recovery.id);
  });
  return command;
}

/** Each reason to wait is a state of the platform or of another container, which can change. */
async function retry<T>(attempt: () => Promise<T>): Promise<T> {
  const restoreSignals = exitOnSignal();
  const warning = new RepeatedWarning(printWarning);

  for (;;) {
    try {
      const result = await attempt();
      restoreSignals();
      return result;
    } catch (error) {
      warning.failed(`waiting: ${errorReason(error)}`);
    }
    await sleep(retryMs);
  }
}
