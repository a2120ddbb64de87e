// `quorlet init` and `quorlet join`: read their flags, and prepare the member.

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
import { withoutImageDefault } from "../image/directories.ts";
import { printWarning } from "../output/print.ts";
import { reporter } from "../output/reporter.ts";
import type { ServerCommand } from "../serve/command.ts";
import { deriveMemberUrls } from "../serve/securedMember.ts";
import { serveConfig } from "../serve/serve.ts";
import { mergeSettings } from "../serve/sources.ts";
import { withStoredSettings } from "../serve/storedSettings.ts";
import { type ServeSettings, Settings } from "../settings/settings.ts";
import { checkHost } from "./hostChecks.ts";
import { memberFlags } from "./memberFlags.ts";
import { nextSteps, type TokenChoice } from "./nextSteps.ts";
import { prepareProduction } from "./production.ts";
import { initRecovery } from "./recoveryRequest.ts";
import type { SetupLine } from "./setupLine.ts";

type JoinLine = SetupLine<"join">;

export async function prepareMember(local: LocalMember, line: SetupLine): Promise<ServerCommand> {
  if (line.word === "join") return joinMember(local, line);
  return initMember(local, line, initRecovery(line));
}

export async function initMember(
  local: LocalMember,
  line: SetupLine<"init">,
  request: RecoveryRequest | undefined,
): Promise<ServerCommand> {
  const ttlMs = line.settings.lifetimeMs("token-ttl", 0);
  const { settings, member } = validateFlags(local, line);

  if (request) await prepareRecovery(local, { request, member }, reporter);
  const action = await prepareInit(local, member, reporter);

  const tokenMs = action !== "restart" && mayPrintToken(line) ? ttlMs : 0;
  return { settings, finishSetup: () => finishSetup(local, line, { tokenMs }) };
}

/** Standard output that is not a terminal may be a log, and under systemd it is one. */
function mayPrintToken({ settings }: SetupLine<"init">): boolean {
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
  if (line.word === "init" && line.settings.bool("production")) await prepareProduction(local);
  await checkOwnTunnels(local, reporter);
  return nextSteps(local, line, token);
}

export async function joinMember(local: LocalMember, line: JoinLine): Promise<ServerCommand> {
  const timeoutMs = line.settings.lifetimeMs("join-timeout");
  const isRestart = (await local.actionFor("join")) === "restart";
  const token = await readJoinToken(local, line);
  const servers = selectServers(line);
  if (!isRestart && line.settings.bool("force-new-cluster")) {
    throw usageError("--force-new-cluster requires a member that has already joined");
  }
  const { settings, member } = validateFlags(local, line);

  const replace = line.settings.text("replace");
  await prepareJoin(local, { ...member, token, replace, timeoutMs }, reporter);
  await saveServers(local.pki, servers);

  const usedToken = isRestart ? undefined : line.operands[0];
  return { settings, finishSetup: () => finishSetup(local, line, { usedToken }) };
}

export async function readJoinToken(
  local: LocalMember,
  line: JoinLine,
  warn = printWarning,
): Promise<JoinToken | undefined> {
  const isRestart = (await local.actionFor("join")) === "restart";
  if (!isRestart || line.operands.length > 0) return requireToken(line);

  // A restart needs no token, and the token's file may have been deleted or emptied.
  if (!line.settings.isSet("token-file") && !process.env.QUORLET_JOIN_TOKEN) return undefined;
  try {
    return requireToken(line);
  } catch (error) {
    warn(`restarting the existing member without a token: ${redactTokens(errorReason(error))}`);
    return undefined;
  }
}

function requireToken({ operands: [operand], settings }: JoinLine): JoinToken {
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
export function selectServers({ settings }: JoinLine, warn = printWarning): readonly string[] {
  const servers = settings.list("server");
  for (const text of servers.filter((one) => !isServerAddress(one))) {
    warn(`ignoring --server "${redactTokens(text)}", which must be HOST:PORT or an https URL`);
  }
  return servers.filter(isServerAddress);
}

interface ValidFlags {
  /** The settings with which the server starts. */
  readonly settings: ServeSettings;
  readonly member: ConfiguredMember & RecoveredMember;
}

/**
 * Also selects the proxy of this thread. It writes nothing, and works while the member is running.
 */
export function validateFlags(local: LocalMember, line: SetupLine): ValidFlags {
  const { flags, config } = memberFlags(line);
  const environment = withoutImageDefault(process.env);
  const settings = mergeSettings(flags, { environment });

  // This copy has its own warnings, because the server repeats these steps and prints them.
  const copy = new Settings(settings.table, settings.given);
  const placed = copy.with("data-dir", line.settings.text("data-dir"));
  const complete = withStoredSettings(placed, config.flags, local);
  const server = serveConfig(complete, { environment, isInUse, isEnrolled: true });
  setDefaultProxy(server.settings.proxy);

  const plainUrl = [...server.listenPeers, ...server.advertisePeerUrls].find(
    ({ text }) => !isHttpsUrl(text),
  );
  if (plainUrl) throw usageError(`peer URLs must start with https://; received ${plainUrl.text}`);

  const { name, walDir, storeEngine } = server;
  const urls = deriveMemberUrls(server);
  const listenPeers = server.listenPeers.map(({ address }) => address);
  const member = { name, urls, peerUrls: urls.peerUrls, listenPeers, config, walDir, storeEngine };
  return { settings, member: { ...member, checkHost: (isNew) => checkHost(server, line, isNew) } };
}
