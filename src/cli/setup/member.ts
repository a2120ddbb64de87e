// `quorlet init` and `quorlet join`: prepare a data directory for the server.

import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { namingFile } from "../../base/fileError.ts";
import { shellWord } from "../../base/shellWord.ts";
import { StartError } from "../../base/startError.ts";
import { seedMembers } from "../../cluster/identity.ts";
import { isSecured } from "../../cluster/securedDirectory.ts";
import { exitOnSignal } from "../../cluster/shutdownSignals.ts";
import { type Json, reasonOf } from "../../server/enrollment/protocol.ts";
import { parseAddress } from "../../server/host/address.ts";
import {
  isIgnored,
  isInUse,
  namesIn,
  nestedName,
  restoringName,
} from "../../storage/directory/dataDir.ts";
import { usageError } from "../flags/serverSyntax.ts";
import { ownName } from "../printedCommand.ts";
import type { ServerCommand } from "../serve/command.ts";
import { printError, printInfo, printWarning } from "../serve/print.ts";
import { type ServeConfig, serveConfig } from "../serve/serve.ts";
import { gatherSettings } from "../serve/settings.ts";
import { enroll } from "./enroll.ts";
import { isHttpsUrl, type JoinToken, parseToken, redactTokens } from "./joinToken.ts";
import type { LocalMember, MemberConfig } from "./localMember.ts";
import { memberFlags } from "./memberFlags.ts";
import { checkStoppedAt } from "./ownEntry.ts";
import { initRecovery, type RecoveryRequest } from "./recoveryRequest.ts";
import { urlsOf } from "./securedMember.ts";
import { lifetimeMs, type SetupLine } from "./setupLine.ts";
import { sharedFlags } from "./sharedFlags.ts";
import { applyStoredSettings } from "./storedSettings.ts";

export async function initMember(
  local: LocalMember,
  line: SetupLine,
  recovery: RecoveryRequest | undefined = initRecovery(line),
): Promise<ServerCommand> {
  const tokenMs = lifetimeMs(line.settings, "token-ttl", 0);
  if (recovery) await prepareRecovery(local, line, recovery);
  const { name, peerUrls, finish } = await begin(local, line);
  const { joinId, localUrl, hasServed, isRecovering } = await local.record();
  const found = await local.inspect();
  const isNew = found.kind === "empty" || localUrl === undefined;
  if (isNew) {
    // `init` writes the record before the CAs, so CAs without it were copied here.
    const isCopied = found.kind === "empty" && local.pki.hasAuthorities && !local.hasRecord;
    if (hasServed === true || isCopied) throw local.lostData();
    if (isRecovering && found.kind === "empty") throw local.unfinishedRecovery();
    if (joinId !== undefined && local.pki.hasAuthorities) {
      throw new StartError(`${local.dataDir} holds an unfinished join: repeat the join command`);
    }
    // A restored snapshot can be adopted.
    const urls = found.kind === "ours" && found.marker.peers?.flatMap((peer) => peer.peerUrls);
    if (urls !== false && urls?.join() !== peerUrls.join()) {
      throw new StartError(
        `${local.dataDir} holds data that init did not create: it must be empty, or restored for one member with the peer URL ${peerUrls.join()}`,
      );
    }
    await local.update({ joinId: undefined, firstStart: undefined });
    // CAs that have served existing data are never overwritten.
    if (found.kind === "empty") await local.pki.deleteSecrets();
    if (!local.pki.hasAuthorities) await local.pki.createAuthorities();
  }
  // Under systemd, standard output is a log.
  const isLogged = process.env.JOURNAL_STREAM !== undefined && !process.stdout.isTTY;
  const firstStart = found.kind === "empty" ? newCluster(name, peerUrls) : undefined;
  return finish(firstStart, isNew && !isLogged ? tokenMs : 0);
}

/** Restores the backup, unless the same command has already done so. */
async function prepareRecovery(
  local: LocalMember,
  line: SetupLine,
  request: RecoveryRequest,
): Promise<void> {
  const { server } = validateFlags(local, line);
  await checkRecovery(local, request);
  if (isInUse(local.dataDir)) {
    printInfo(`${local.dataDir} was restored by an earlier start, and keeps its data.`);
    return rm(local.downloadFile, { force: true });
  }
  // Rejects the inner directory of another member.
  await isSecured(local.dataDir);
  await local.lock();
  await local.checkNotRemoved();
  if ((await local.record()).isRecovering) {
    await rm(join(local.dataDir, restoringName), { recursive: true, force: true });
  }
  // Another command may have finished before this one had the lock.
  if ((await local.inspect()).kind === "ours") return checkRecovery(local, request);
  const { restoreFromBackup } = await import("./recovery.ts");
  const peerUrls = server.advertisePeerUrls.map(({ text }) => text);
  const restoreSignals = exitOnSignal();
  await restoreFromBackup(local, request, { ...server, peerUrls }).finally(restoreSignals);
}

/** Writes nothing, and works while the member is running. */
export async function checkRecovery(local: LocalMember, request: RecoveryRequest): Promise<void> {
  const isRepeated = (await local.recoveryId()) === request.id;
  if (isInUse(local.dataDir)) {
    if (isRepeated) return;
    throw new StartError(
      `${local.dataDir} already has data, which --from-backup never replaces: use an empty data directory, or omit --from-backup to start the existing member`,
    );
  }
  const other = (await namesIn(local.dataDir)).find((one) => !isIgnored(one) && one !== nestedName);
  if (other !== undefined) {
    throw new StartError(
      `--from-backup requires an empty data directory, but ${local.dataDir} contains ${other}`,
    );
  }
  // `autojoin` has its own record, which also survives the loss of the keys.
  if (isRepeated && !request.unattended && (await local.record()).hasServed) {
    throw new StartError(
      `this command has restored ${local.dataDir} before, and that data is missing: if other members are running, use join --replace; to restore the backup again, remove ${local.pki.file("recovery.json")}`,
    );
  }
}

/** The random token gives each new cluster its own ID. */
function newCluster(name: string, peerUrls: readonly string[]): Json {
  const { clusterId, members } = seedMembers([{ name, peerUrls }], randomUUID());
  return {
    clusterId: clusterId.toString(16),
    members: members.map((member) => ({ ...member, id: member.id.toString(16) })),
  };
}

export async function joinMember(local: LocalMember, line: SetupLine): Promise<ServerCommand> {
  const { settings } = line;
  const timeoutMs = lifetimeMs(settings, "join-timeout");
  const isRestart = isInUse(local.dataDir);
  const token = isRestart && line.operands.length === 0 ? optionalToken(line) : tokenOf(line);
  if (isRestart) await local.localUrl();
  else if (settings.bool("force-new-cluster")) {
    throw usageError("--force-new-cluster requires a member that has already joined");
  }
  const { name, peerUrls, finish } = await begin(local, line);
  if (isRestart || token === undefined) {
    if (token && !local.pki.hasHadAuthority(token.fingerprint)) {
      throw new StartError(
        `${local.dataDir} belongs to a different cluster than the token: join with an empty data directory, or restart this member without the token`,
      );
    }
    return finish(undefined, 0);
  }
  const restoreSignals = exitOnSignal();
  const firstStart = await enroll(local, {
    token,
    name,
    peerUrls,
    replace: settings.text("replace"),
    timeoutMs,
    onRetry: (reason) => printError(`cannot join yet, retrying: ${reason}`),
  }).finally(restoreSignals);
  return finish(firstStart, 0);
}

/** A restart needs no token, and the token's file may have been deleted or emptied. */
function optionalToken(line: SetupLine): JoinToken | undefined {
  if (!line.settings.isSet("token-file") && !process.env.QUORLET_JOIN_TOKEN) return undefined;
  try {
    return tokenOf(line);
  } catch (error) {
    printWarning(
      `restarting the existing member without a token: ${redactTokens(reasonOf(error))}`,
    );
    return undefined;
  }
}

function tokenOf({ operands: [operand], settings }: SetupLine): JoinToken {
  const file = settings.text("token-file");
  if (file !== "" && operand !== undefined)
    throw usageError("pass TOKEN or --token-file, not both");
  const text = file === "" ? (operand ?? process.env.QUORLET_JOIN_TOKEN) : readText(file);
  if (!text)
    throw usageError("a token is required: pass TOKEN, --token-file or QUORLET_JOIN_TOKEN");
  const token = parseToken(text);
  const urls = settings.list("server").map((one) => (parseAddress(one) ? `https://${one}` : one));
  if (!urls.every(isHttpsUrl)) throw settings.invalid("server", "a list of HOST:PORT");
  return urls.length > 0 ? { ...token, urls } : token;
}

/** Windows PowerShell redirects output as UTF-16. */
function readText(file: string): string {
  const bytes = namingFile("read", file, () => readFileSync(file));
  return bytes.toString(bytes[0] === 0xff ? "utf16le" : "utf8");
}

interface Preparation {
  readonly name: string;
  readonly peerUrls: readonly string[];
  /**
   * Stores the configuration, after which the server needs only the directory.
   * @param tokenMs lifetime of the join token to print; 0 for none.
   */
  finish(firstStart: Json | undefined, tokenMs: number): Promise<ServerCommand>;
}

interface ValidFlags {
  readonly command: ServerCommand;
  readonly config: MemberConfig;
  readonly server: ServeConfig;
}

/** Writes nothing, and works while the member is running. */
export function validateFlags(local: LocalMember, line: SetupLine): ValidFlags {
  const { args, config } = memberFlags(line);
  const command = { args, environment: process.env };
  const sources = { ...command, readFile: readFileSync, isInUse };
  const settings = gatherSettings(sources);
  applyStoredSettings(settings, config.flags, local);
  const server = serveConfig(sources, settings);
  const other = [...server.listenPeers, ...server.advertisePeerUrls].find(
    ({ text }) => !isHttpsUrl(text),
  );
  if (other) throw usageError(`peer URLs must start with https://; received ${other.text}`);
  return { command, config, server };
}

/** Validates all flags before anything is written, and locks the keys. */
async function begin(local: LocalMember, line: SetupLine): Promise<Preparation> {
  const { command, config, server } = validateFlags(local, line);
  const peerUrls = server.advertisePeerUrls.map(({ text }) => text);
  const { kind } = await local.inspect();
  // Rejects the inner directory of another member.
  await isSecured(local.dataDir);
  await local.lock();
  await local.checkNotRemoved();
  const { peerUrls: stored = peerUrls, config: previous } = await local.record();
  const isMoving = kind !== "empty" && stored.join() !== peerUrls.join();
  if (isMoving) await checkStoppedAt(local, stored);
  return {
    name: server.name,
    peerUrls,
    finish: async (firstStart, tokenMs) => {
      const dropped = Object.keys(previous?.flags ?? {}).filter((flag) => !(flag in config.flags));
      if (previous?.tlsSans.length && config.tlsSans.length === 0) dropped.push("tls-san");
      if (dropped.length > 0) {
        printWarning(`removing stored flags that this command omits: --${dropped.join(", --")}`);
      }
      const progress = { firstStart, isRecovering: undefined, ...(isMoving && { isMoving }) };
      await local.update({ ...urlsOf(server), config, ...progress });
      return { ...command, printNextSteps: () => printNextSteps(local, line, tokenMs) };
    },
  };
}

async function printNextSteps(local: LocalMember, line: SetupLine, tokenMs: number): Promise<void> {
  const quorlet = ownName(process.env);
  const directory = `--data-dir ${shellWord(local.dataDir)}`;
  try {
    if (tokenMs > 0) {
      const token = await local.createToken(tokenMs);
      printInfo("To add a member, run this on another host. Keep the token secret.");
      // Without --data-dir, the other hosts also run their members as a service.
      const place = line.settings.isSet("data-dir") ? ` ${directory}` : "";
      const shared = sharedFlags((await local.record()).config?.flags ?? {});
      printInfo([`  ${quorlet} join ${token}${place}`, ...shared, "--advertise HOST"].join(" "));
    } else printInfo(`To add a member, create a token:\n  ${quorlet} token create ${directory}`);
  } catch (error) {
    printError(`cannot create a join token: ${reasonOf(error)}`);
  }
  printInfo(`To connect a client:\n  ${quorlet} credentials NAME ${directory} --out DIR\n`);
}
