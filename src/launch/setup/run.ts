// Runs a setup command.

import { setTimeout as sleep } from "node:timers/promises";
import { isError } from "../../base/builtins.ts";
import { StartError } from "../../base/startError.ts";
import { groupHelp, unknownCommand } from "../../cli/catalog/commandGroups.ts";
import { findHostMember, hostMemberNotice } from "../../cli/connection/target.ts";
import { isSecured } from "../../cluster/securedDirectory.ts";
import type { ServerRow } from "../../commandLine/catalog/commandRow.ts";
import { formatCommandUsage } from "../../commandLine/catalog/serverCommands.ts";
import {
  isSetupName,
  type SetupName,
  setupCommands,
} from "../../commandLine/catalog/setupCommands.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { CertificateFileError } from "../../net/certificateFiles.ts";
import { EnrollmentError, errorReason } from "../../pki/protocol.ts";
import { hashSecret, parseRecords, tokenId, tokenState } from "../../pki/tokenStore.ts";
import { parseToken, redactTokens } from "../../setup/joinToken.ts";
import { LocalMember } from "../../setup/localMember.ts";
import { isFinal } from "../../setup/request.ts";
import { rotationAdvice } from "../../setup/rotationAdvice.ts";
import { printInfo, printWarning, table } from "../output/print.ts";
import type { ServerCommand } from "../serve/command.ts";
import { finishRotation, printAuthorities, rotateAuthorities } from "./authorities.ts";
import { autojoinMember } from "./autojoin.ts";
import { writeCredentials } from "./credentials.ts";
import {
  hasFailedLogin,
  printFailedLogin,
  printVariables,
  undoFailedLogin,
} from "./loginVariables.ts";
import { prepareMember } from "./member.ts";
import { usesDataDir } from "./remoteAccess.ts";
import { renewCredentials } from "./renewal.ts";
import { listCredentials, revokeCredentials } from "./revocation.ts";
import { type FirstWord, parseSetupLine, type SetupLine, type SetupWord } from "./setupLine.ts";
import { sharedFlags } from "./sharedFlags.ts";
import { setUpService } from "./systemService.ts";

/** Time for a member to stop after its removal. */
const stopMsMax = 10_000;
const stopPollMs = 50;

/** @returns the member to run, if the command runs one. */
type Handler<Word extends SetupWord> = (
  line: SetupLine<Word>,
) => Promise<ServerCommand | undefined> | Promise<void>;

const requireLocalMember = ({ settings }: SetupLine<SetupWord>): LocalMember =>
  new LocalMember(settings.required("data-dir"));

const setUpMember: Handler<"init" | "join"> = (line) =>
  line.settings.isSet("data-dir")
    ? prepareMember(requireLocalMember(line), line)
    : setUpService(line);

/** A handler receives as many operands as the usage in its row allows. */
const handlers: { readonly [Name in SetupName]: Handler<FirstWord<Name>> } = {
  init: setUpMember,
  join: setUpMember,
  autojoin: (line) => autojoinMember(requireLocalMember(line), line),
  leave: (line) => leave(requireLocalMember(line)),
  "token create": (line) => createToken(requireLocalMember(line), line.settings.lifetimeMs("ttl")),
  "token list": (line) => listTokens(requireLocalMember(line)),
  "token revoke": (line) => revokeToken(requireLocalMember(line), line.operands[0] ?? ""),
  credentials: writeCredentials,
  "credentials env": async ({ operands: [directory = ""], given }) =>
    printVariables(directory, given.get("endpoints")),
  "credentials list": listCredentials,
  "credentials renew": renewCredentials,
  "credentials revoke": (line) => revokeCredentials(line, line.operands[0] ?? ""),
  "ca rotate": (line) => rotateAuthorities(requireLocalMember(line), line),
  "ca status": (line) => printAuthorities(requireLocalMember(line)),
  "ca finish": (line) => finishRotation(requireLocalMember(line)),
  probe: ({ settings }) => probe(settings.text("data-dir")),
};

/**
 * @param word the first word of the command.
 * @returns the member to run, if the command runs one.
 */
export async function runSetup(
  word: string,
  args: readonly string[],
): Promise<ServerCommand | undefined> {
  // Until the line has been parsed, this is the best guess.
  let name = `${word} ${args[0]}`;
  let loginSource: NodeJS.ProcessEnv | undefined;
  try {
    const line = parseSetupLine(word as SetupWord, args, process.env);
    const found = resolveCommandName(line);
    name = found;

    const isLogin = line.word === "credentials" && found === word;
    if (isLogin && !namesCluster(line.given) && !usesDataDir(line)) {
      loginSource = { ...process.env };
      undoFailedLogin(process.env);
    }

    const operands = line.operands.slice(name === word ? 0 : 1);
    const row: ServerRow = setupCommands[found];
    const expected = row.usage?.split(" ") ?? [];
    const countMin = expected.filter((operand) => !operand.startsWith("[")).length;
    if (operands.length < countMin || operands.length > expected.length) {
      throw usageError(`invalid arguments; usage: ${formatCommandUsage(found, row)}`);
    }

    const callsMember = row.baseFlags === undefined && "data-dir" in row.flags;
    const isDataDirFromVariable = line.settings.isSet("data-dir") && !line.given.has("data-dir");
    const dependsOnLogin = callsMember && "endpoints" in row.flags && found !== "credentials";
    if (dependsOnLogin && isDataDirFromVariable && hasFailedLogin(process.env)) {
      throw usageError(
        "a login has failed in this shell, so ETCD_DATA_DIR is not used: pass --data-dir, or unset ETCDCTL_ENDPOINTS",
      );
    }
    let { settings } = line;
    if (callsMember && !settings.isSet("data-dir")) {
      const text = (await findHostMember(line.given, process.env)) ?? "";
      if (text !== "" && process.stderr.isTTY) process.stderr.write(`${hostMemberNotice(text)}\n`);
      settings = settings.with("data-dir", text);
    }

    // `found` begins with the word of the line, so the types match.
    return (await handlers[found]({ ...line, operands, settings } as never)) ?? undefined;
  } catch (error) {
    const mayBeLogin = name === "credentials env" || !isSetupName(name) || name === word;
    if (word === "credentials" && mayBeLogin) printFailedLogin(loginSource);

    if (!isError(error)) throw error;
    // Errors quote invalid values, and a token may have been passed in the wrong place.
    error.message = redactTokens(error.message);
    const isOwn = error instanceof EnrollmentError || error instanceof CertificateFileError;
    const isExpected = isOwn || ["Failure", "StartError"].includes(error.name) || "code" in error;
    throw isExpected ? new StartError(error.message) : error;
  }
}

const namesCluster = (given: ReadonlyMap<string, string>): boolean =>
  ["endpoints", "discovery-srv", "credentials", "data-dir"].some((flag) => given.has(flag));

function resolveCommandName({ word, operands: [second], given }: SetupLine<SetupWord>): SetupName {
  const name = `${word} ${second}`;
  // With --out, "env", "list", "renew" and "revoke" are the names of users.
  if (isSetupName(name) && !(word === "credentials" && given.get("out"))) return name;
  if (isSetupName(word)) return word;

  const place = { tool: "quorlet", table: setupCommands, group: word };
  if (second === undefined) throw usageError(`a command is required\n\n${groupHelp(place).trim()}`);
  const { reason, advice } = unknownCommand(second, place);
  // The errors of the server commands are printed with their control characters escaped.
  throw usageError(`${reason.replaceAll("\t", "  ")}\n${advice}`);
}

/** Other members have no keys in their directory, so the ETCDCTL_ variables must describe them. */
async function probe(dataDir: string): Promise<void> {
  if (dataDir !== "" && (await isSecured(dataDir))) {
    await new LocalMember(dataDir).request("health");
    printInfo(`The member in ${dataDir} is healthy.`);
  } else {
    const { runInProcess } = await import("../../cli/program/process.ts");
    await runInProcess({ tool: "quorlet", args: ["endpoint", "health"] });
  }
}

/** Standard output has only the token, for scripts. */
async function createToken(local: LocalMember, ttlMs: number): Promise<void> {
  printInfo(await local.createToken(ttlMs));
  const shared = sharedFlags((await local.record()).config?.flags ?? {});
  if (shared.length > 0) {
    printWarning(`also pass this member's settings to join: ${shared.join(" ")}`);
  }
}

async function listTokens(local: LocalMember): Promise<void> {
  const { tokens } = await local.request("token-list");
  const rows = (parseRecords(tokens) ?? [])
    .toSorted((a, b) => a.expiresMs - b.expiresMs)
    .map((one) => [tokenId(one.hash), tokenState(one), new Date(one.expiresMs).toISOString()]);
  printInfo(table([["ID", "STATE", "EXPIRES"], ...rows]));
}

/** @param text the token or its ID. */
async function revokeToken(local: LocalMember, text: string): Promise<void> {
  const id = text.includes(".") ? tokenId(hashSecret(parseToken(text).secret)) : text;
  await local.request("token-revoke", { id });
  printInfo(`Token ${id} is revoked.`);
}

async function leave(local: LocalMember): Promise<void> {
  const isRemoved = async (): Promise<boolean> => (await local.phase()) === "removed";
  if (!(await isRemoved())) {
    // Fails immediately if the member is not running.
    await local.request("members");
    // A removed member can stop before it responds, so its record decides.
    const outcome = await local.request("leave").then(
      () => "the member has not stopped yet",
      (error) => (isFinal(error) ? Promise.reject(error) : errorReason(error)),
    );

    const deadlineMs = performance.now() + stopMsMax;
    while (!(await isRemoved())) {
      if (performance.now() > deadlineMs) {
        throw new StartError(`the removal is not confirmed (${outcome}): repeat the command`);
      }
      await sleep(stopPollMs);
    }
  }

  await local.pki.deleteSecrets();
  printInfo(`The member has left the cluster. You can delete ${local.dataDir}.`);
  printInfo(rotationAdvice);
}
