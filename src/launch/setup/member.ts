// `quorlet init` and `quorlet join`: read their flags, and prepare the member.

import { readFileSync } from "node:fs";
import { readTextFile } from "../../base/text/textFile.ts";
import { isHttpsUrl } from "../../client/credentialDirectory.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { parseAddress } from "../../net/address.ts";
import { setDefaultProxy } from "../../net/proxyRules.ts";
import { errorReason } from "../../pki/protocol.ts";
import { expandServer, saveServers } from "../../pki/serverFile.ts";
import { type JoinToken, parseToken, redactTokens } from "../../setup/joinToken.ts";
import type { LocalMember } from "../../setup/localMember.ts";
import { checkOwnTunnels } from "../../setup/ownTunnel.ts";
import { type ConfiguredMember, prepareInit, prepareJoin } from "../../setup/prepare.ts";
import { prepareRecovery } from "../../setup/prepareRecovery.ts";
import type { RecoveredMember, RecoveryRequest } from "../../setup/recoveryRequest.ts";
import { isInUse } from "../../storage/directory/dataDir.ts";
import { printWarning } from "../output/print.ts";
import { reporter } from "../output/reporter.ts";
import type { ServerCommand } from "../serve/command.ts";
import { deriveMemberUrls } from "../serve/securedMember.ts";
import { serveConfig } from "../serve/serve.ts";
import { gatherSettings } from "../serve/sources.ts";
import { applyStoredSettings } from "../serve/storedSettings.ts";
import { checkHost } from "./hostChecks.ts";
import { memberFlags } from "./memberFlags.ts";
import { nextSteps, type TokenChoice } from "./nextSteps.ts";
import { prepareProduction, wantsProduction } from "./production.ts";
import { initRecovery } from "./recoveryRequest.ts";
import { lifetimeMs, type SetupLine } from "./setupLine.ts";

export async function initMember(
  local: LocalMember,
  line: SetupLine,
  request: RecoveryRequest | undefined = initRecovery(line),
): Promise<ServerCommand> {
  const ttlMs = lifetimeMs(line.settings, "token-ttl", 0);
  const { command, member } = validateFlags(local, line);

  if (request) await prepareRecovery(local, { request, member }, reporter);
  const action = await prepareInit(local, member, reporter);

  const tokenMs = action !== "restart" && mayPrintToken(line) ? ttlMs : 0;
  return { ...command, finishSetup: () => finishSetup(local, line, { tokenMs }) };
}

/** Standard output that is not a terminal may be a log, and under systemd it is one. */
function mayPrintToken({ settings }: SetupLine): boolean {
  if (process.stdout.isTTY) return true;
  return settings.isSet("token-ttl") && process.env.JOURNAL_STREAM === undefined;
}

/**
 * The part of `init` and `join` that needs the running member.
 * @returns the next steps, for the user.
 */
export async function finishSetup(
  local: LocalMember,
  line: SetupLine,
  token: TokenChoice = {},
): Promise<string> {
  if (wantsProduction(line)) await prepareProduction(local);
  await checkOwnTunnels(local, reporter);
  return nextSteps(local, line, token);
}

export async function joinMember(local: LocalMember, line: SetupLine): Promise<ServerCommand> {
  const { settings } = line;
  const timeoutMs = lifetimeMs(settings, "join-timeout");
  const isRestart = (await local.actionFor("join")) === "restart";
  const token = await readJoinToken(local, line);
  const servers = selectServers(settings);
  if (!isRestart && settings.bool("force-new-cluster")) {
    throw usageError("--force-new-cluster requires a member that has already joined");
  }
  const { command, member } = validateFlags(local, line);

  const replace = settings.text("replace");
  await prepareJoin(local, { ...member, token, replace, timeoutMs }, reporter);
  await saveServers(local.pki, servers);

  const usedToken = isRestart ? undefined : line.operands[0];
  return { ...command, finishSetup: () => finishSetup(local, line, { usedToken }) };
}

export async function readJoinToken(
  local: LocalMember,
  line: SetupLine,
  warn = printWarning,
): Promise<JoinToken | undefined> {
  const isRestart = (await local.actionFor("join")) === "restart";
  return isRestart && line.operands.length === 0 ? optionalToken(line, warn) : requireToken(line);
}

/** A restart needs no token, and the token's file may have been deleted or emptied. */
function optionalToken(line: SetupLine, warn: typeof printWarning): JoinToken | undefined {
  if (!line.settings.isSet("token-file") && !process.env.QUORLET_JOIN_TOKEN) return undefined;
  try {
    return requireToken(line);
  } catch (error) {
    warn(`restarting the existing member without a token: ${redactTokens(errorReason(error))}`);
    return undefined;
  }
}

function requireToken({ operands: [operand], settings }: SetupLine): JoinToken {
  const file = settings.text("token-file");
  if (file !== "" && operand !== undefined) {
    throw usageError("pass TOKEN or --token-file, not both");
  }
  const text = file === "" ? (operand ?? process.env.QUORLET_JOIN_TOKEN) : readTextFile(file);
  if (!text) {
    throw usageError("a token is required: pass TOKEN, --token-file or QUORLET_JOIN_TOKEN");
  }
  const token = parseToken(text);

  const servers = settings.list("server");
  if (!servers.every(isServerAddress)) {
    throw settings.invalid("server", "a list of HOST:PORT or https URLs");
  }
  return servers.length > 0 ? { ...token, urls: servers.flatMap(expandServer) } : token;
}

const isServerAddress = (text: string): boolean =>
  isHttpsUrl(parseAddress(text) ? `https://${text}` : text);

/**
 * Ignores invalid addresses, so that a restart does not depend on --server, which a script may
 * build from a variable that is now unset.
 */
export function selectServers(
  settings: SetupLine["settings"],
  warn = printWarning,
): readonly string[] {
  const servers = settings.list("server");
  for (const text of servers.filter((one) => !isServerAddress(one))) {
    warn(`ignoring --server "${redactTokens(text)}", which must be HOST:PORT or an https URL`);
  }
  return servers.filter(isServerAddress);
}

interface ValidFlags {
  readonly command: ServerCommand;
  readonly member: ConfiguredMember & RecoveredMember;
}

/**
 * Also selects the proxy of this thread. It writes nothing, and works while the member is running.
 */
export function validateFlags(local: LocalMember, line: SetupLine): ValidFlags {
  const { args, config } = memberFlags(line);
  const command = { args, environment: process.env };
  const sources = { ...command, readFile: readFileSync, isInUse };
  const settings = gatherSettings(sources);
  applyStoredSettings(settings, config.flags, local);
  const server = serveConfig(sources, settings);
  setDefaultProxy(server.settings.proxy);

  const plainUrl = [...server.listenPeers, ...server.advertisePeerUrls].find(
    ({ text }) => !isHttpsUrl(text),
  );
  if (plainUrl) throw usageError(`peer URLs must start with https://; received ${plainUrl.text}`);

  const { name, walDir, storeEngine } = server;
  const urls = deriveMemberUrls(server);
  const addresses = {
    peerUrls: urls.peerUrls,
    listenPeers: server.listenPeers.map(({ address }) => address),
  };
  const member = { name, urls, ...addresses, config, walDir, storeEngine };
  return { command, member: { ...member, checkHost: (isNew) => checkHost(server, line, isNew) } };
}
