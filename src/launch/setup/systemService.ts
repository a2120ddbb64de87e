// `init` and `join` without --data-dir: prepares the directory of the systemd unit, and starts it.
// A service that already runs with the same settings is not restarted.

import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { chmod, mkdir } from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual, promisify } from "node:util";
import { isExecutable } from "../../base/executable.ts";
import { StartError } from "../../base/startError.ts";
import { isSecured } from "../../cluster/securedDirectory.ts";
import { servingStatus } from "../../cluster/serviceManager.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { installUnits } from "../../executable/installUnits.ts";
import { isTunnelUrl } from "../../net/tunnelUrl.ts";
import { errorReason } from "../../pki/protocol.ts";
import { expandServer, saveServers } from "../../pki/serverFile.ts";
import { LocalMember } from "../../setup/localMember.ts";
import { checkJoin } from "../../setup/prepare.ts";
import { checkRecovery } from "../../setup/prepareRecovery.ts";
import type { MemberConfig } from "../../setup/setupRecord.ts";
import { isInUse } from "../../storage/directory/dataDir.ts";
import { inheritOwner } from "../../storage/fileOwner.ts";
import { readTextFile, writeFileDurably } from "../../storage/jsonFile.ts";
import { syncParent } from "../../storage/syncDirectory.ts";
import { printInfo, printReady, printWarning } from "../output/print.ts";
import type { ServerCommand } from "../serve/command.ts";
import {
  finishSetup,
  prepareMember,
  readJoinToken,
  selectServers,
  validateFlags,
} from "./member.ts";
import { initRecovery } from "./recoveryRequest.ts";
import { type Connections, findMissingVariables, hasVariable } from "./serviceVariables.ts";
import type { SetupLine } from "./setupLine.ts";

const unit = "quorlet.service";
const dataDir = "/var/lib/quorlet";
const environmentFile = "/etc/default/quorlet";
/** This is outside the data directory, to survive the loss of that disk (see debian/postinst). */
const dropIn = `/etc/systemd/system/${unit}.d/member.conf`;
const dropInText = `# Without its data, the service must not create a new cluster. Run quorlet join --replace.
[Unit]
AssertPathExists=${dataDir}/quorlet-pki/member.json
`;
/** Variables with which the unit would run another member than the prepared one. */
const conflictingSetting =
  /^[ \t]*(ETCD_(DATA_DIR|CONFIG_FILE|FROM_ETCD|NAME|INITIAL_(CLUSTER|ADVERTISE_PEER_URLS)|(LISTEN|ADVERTISE)_(CLIENT|PEER)_URLS)(?==["']?[^\s"'])|DAEMON_ARGS(?==.*-(data-dir|config-file|name|(client|peer)-urls)))/m;
const readyMsMax = 120_000;
const pollMs = 250;

export async function setUpService(line: SetupLine): Promise<void> {
  const local = new LocalMember(dataDir);
  await checkService(line);
  const recovery = line.word === "init" ? initRecovery(line) : undefined;
  const { member } = validateFlags(local, line);
  // These calls only validate the flags, before the service is stopped.
  if (line.word === "init") line.settings.lifetimeMs("token-ttl", 0);
  else line.settings.lifetimeMs("join-timeout");
  if (recovery) await checkRecovery(local, { request: recovery, member });

  // The warnings are discarded here, so that a later step does not print them a second time.
  const servers = line.word === "join" ? selectServers(line, () => {}) : [];
  const token = line.word === "join" ? await readJoinToken(local, line, () => {}) : undefined;
  if (line.word === "join") await checkJoin(local, token);
  const urls = [...member.peerUrls, ...(token?.urls ?? servers.flatMap(expandServer))];
  await warnOfMissingVariables({
    usesTunnel: urls.some(isTunnelUrl),
    usesProxy: line.settings.text("http-proxy") !== "",
  });

  const recoveryNote = recovery ? `# Restored with --from-backup (${recovery.id}).\n` : "";
  // Provisioning tools repeat their commands, also after a disk is lost.
  const isRepeated = existsSync(dropIn) && readTextFile(dropIn).includes(recoveryNote);
  const isLost = (await local.phase()) === "empty";
  if (line.word === "init" && isRepeated && isLost) {
    throw new StartError(
      `this host had a member, but ${dataDir} has no data: mount its disk, use join --replace, or remove ${dropIn} to ${recovery ? "restore the backup again" : "create a new cluster"}`,
    );
  }

  if (await needsUnits()) {
    await installUnits();
    await systemctl("daemon-reload");
    printInfo("Installed the user quorlet, and the units in /etc/systemd/system.\n");
  }

  const isCurrent = (await isRunning()) && (await hasConfig(local, member.config));
  const command = isCurrent ? undefined : await stopAndPrepare(local, line);
  if (isCurrent && line.word === "join") await saveServers(local.pki, selectServers(line));

  await mkdir(path.dirname(dropIn), { recursive: true });
  await syncParent(path.dirname(dropIn));
  await writeFileDurably(dropIn, dropInText + recoveryNote);
  await chmod(dropIn, 0o644);
  await systemctl("daemon-reload");
  await systemctl("enable", unit);

  printInfo(
    isCurrent
      ? `${unit} already runs with these settings, and is not restarted.\n`
      : `Starting ${unit} with the data in ${dataDir}. Its log: journalctl -u quorlet\n`,
  );
  await start(local);
  const nextSteps = await (command?.finishSetup?.() ?? finishSetup(local, line));
  printReady((await local.record()).clientUrls?.join() ?? "", nextSteps);
}

/** The stored settings change only while the member is stopped, so a running member uses them. */
async function hasConfig(local: LocalMember, wanted: MemberConfig): Promise<boolean> {
  const { config: stored } = await local.record();
  if (stored === undefined || (await local.phase()) !== "member") return false;

  const comparable = ({ flags, tlsSans, certTtlMs }: MemberConfig): unknown => [
    flags,
    new Set(tlsSans),
    certTtlMs,
  ];
  return isDeepStrictEqual(comparable(stored), comparable(wanted));
}

async function stopAndPrepare(local: LocalMember, line: SetupLine): Promise<ServerCommand> {
  const wasRunning = await isRunning();
  await systemctl("stop", unit);

  try {
    return await prepareMember(local, line).finally(async () => {
      await local.unlock();
      if (existsSync(local.pki.path)) inheritOwner({ file: local.pki.path, reference: dataDir });
    });
  } catch (error) {
    if (wasRunning) await systemctl("start", "--no-block", unit);
    throw error;
  }
}

/** Checks everything that can be checked while the service keeps running. */
async function checkService(line: SetupLine): Promise<void> {
  if ((await readLoadState()) !== "loaded" && !(await needsUnits())) {
    throw usageError(`--data-dir is required, because systemd has no ${unit} on this host`);
  }
  if (process.geteuid?.() !== 0) {
    throw usageError(
      `run this as root to set up ${unit}, or pass --data-dir to run in the foreground`,
    );
  }

  const unstored = (["force-new-cluster", "wal-dir"] as const).find((flag) =>
    line.settings.isChanged(flag),
  );
  if (unstored !== undefined) {
    throw usageError(`--${unstored} is not stored: pass it in DAEMON_ARGS in ${environmentFile}`);
  }

  const conflict = conflictingSetting.exec(readEnvironmentFile())?.[1];
  if (conflict !== undefined) {
    throw new StartError(
      `${environmentFile} sets ${conflict}: remove it, since init and join store the member's name and addresses in ${dataDir}`,
    );
  }

  const needsProxyVariable = line.settings.text("http-proxy") === "env";
  if (needsProxyVariable && !hasVariable(await readAssignments(), "HTTPS_PROXY")) {
    throw usageError(
      `${unit} does not inherit this shell's variables: for --http-proxy env, set HTTPS_PROXY in ${environmentFile}, or pass the proxy's URL`,
    );
  }

  if (isInUse(dataDir) && !(await isSecured(dataDir)) && (await isRunning())) {
    throw new StartError(
      `${unit} already runs a member that init or join did not create: to replace it, run systemctl stop quorlet, save its data with quorlet snapshot save FILE --data-dir ${dataDir} --allow-stale, and empty ${dataDir}`,
    );
  }
}

/** Does not reject the command, because the shell may have these variables for other programs. */
async function warnOfMissingVariables(connections: Connections): Promise<void> {
  if (!connections.usesTunnel && !connections.usesProxy) return;

  const missing = findMissingVariables(process.env, await readAssignments(), connections);
  for (const name of missing) {
    printWarning(
      `${unit} does not inherit ${name} from this shell: if the member needs it to reach its peers, set it in ${environmentFile}, and run systemctl restart quorlet`,
    );
  }
}

const readEnvironmentFile = (): string =>
  existsSync(environmentFile) ? readTextFile(environmentFile) : "";

async function readAssignments(): Promise<string> {
  const unitVariables = await property("Environment");
  const managerVariables = await systemctl("show-environment");
  return [readEnvironmentFile(), unitVariables, managerVariables].join("\n");
}

/** The unit becomes active without a leader too, so this waits for the member itself. */
async function start(local: LocalMember): Promise<void> {
  const since = `--since=@${Math.floor(Date.now() / 1000)}`;
  const failure = async (message: string): Promise<StartError> => {
    const log = await output("journalctl", ["-u", unit, since, "-n", "8", "-o", "cat"]).catch(
      errorReason,
    );
    return new StartError(`${message}. Its log ends with:\n${log}`);
  };

  await systemctl("start", unit).catch(async () => {
    throw await failure(`${unit} failed to start`);
  });

  const deadlineMs = performance.now() + readyMsMax;
  while (!(await property("StatusText")).startsWith(servingStatus)) {
    if ((await property("ActiveState")) !== "active") throw await failure(`${unit} has stopped`);
    if (performance.now() > deadlineMs) {
      throw await failure(
        `the member in ${local.dataDir} is not ready yet, and ${unit} keeps trying`,
      );
    }
    await sleep(pollMs);
  }
}

/** Empty on a host without systemd. */
const readLoadState = (): Promise<string> => property("LoadState").catch(() => "");

const needsUnits = async (): Promise<boolean> =>
  isExecutable() && (await readLoadState()) === "not-found";

const isRunning = async (): Promise<boolean> =>
  ["active", "activating"].includes(await property("ActiveState"));

const property = (name: string): Promise<string> =>
  systemctl("show", "--value", `--property=${name}`, unit);

const systemctl = (...args: readonly string[]): Promise<string> => output("systemctl", args);

async function output(program: string, args: readonly string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(program, args);
  return stdout.trim();
}
