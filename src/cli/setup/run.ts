// Runs a setup command.

import { setTimeout as sleep } from "node:timers/promises";
import { isError } from "../../base/builtins.ts";
import { StartError } from "../../base/startError.ts";
import { isSecured } from "../../cluster/securedDirectory.ts";
import { EnrollmentError, reasonOf } from "../../server/enrollment/protocol.ts";
import { hashOf, parseRecords, tokenId, tokenState } from "../../server/enrollment/tokenStore.ts";
import { flagSection } from "../flags/helpLayout.ts";
import { usageError } from "../flags/serverSyntax.ts";
import type { ServerCommand } from "../serve/command.ts";
import { printInfo, table } from "../serve/print.ts";
import { finishRotation, printAuthorities, rotateAuthorities } from "./authorities.ts";
import { autojoinMember } from "./autojoin/autojoin.ts";
import { runsMember, type SetupName, setupCommands } from "./commandTable.ts";
import { writeCredentials } from "./credentials.ts";
import { parseToken, redactTokens } from "./joinToken.ts";
import { LocalMember } from "./localMember.ts";
import { initMember, joinMember } from "./member.ts";
import { isFinal } from "./request.ts";
import { listCredentials, revokeCredentials } from "./revocation.ts";
import { rotationAdvice } from "./rotationAdvice.ts";
import { lifetimeMs, parseSetupLine, required, type SetupLine } from "./setupLine.ts";
import { setUpService } from "./systemService.ts";

/** Time for a member to stop after its removal. */
const stopMsMax = 10_000;
const stopPollMs = 50;

/** @returns the member to run, if the command runs one. */
export async function runSetup(
  name: SetupName,
  args: readonly string[],
): Promise<ServerCommand | undefined> {
  if (args.some((arg) => /^--?(h|help)$/.test(arg))) {
    const { summary, flags } = setupCommands[name];
    const more = runsMember(name)
      ? "\nOther flags are passed to the server; see quorlet serve --help.\n"
      : "";
    process.stdout.write(
      `${summary}.\n\nUsage: ${usage(name)}\n\n${flagSection("Flags", flags)}${more}`,
    );
    return undefined;
  }
  try {
    return await dispatch(name, parseSetupLine(name, args, process.env));
  } catch (error) {
    if (!isError(error)) throw error;
    // Errors quote invalid values, and a token may have been passed in the wrong place.
    error.message = redactTokens(error.message);
    const isExpected = error instanceof EnrollmentError || "code" in error;
    throw isExpected ? new StartError(error.message) : error;
  }
}

const usage = (name: SetupName): string =>
  ["quorlet", name, setupCommands[name].operands, "[flags]"].filter(Boolean).join(" ");

async function dispatch(name: SetupName, line: SetupLine): Promise<ServerCommand | undefined> {
  const { operands, settings } = line;
  const [first = "", second = ""] = operands;
  // With --out, "list" and "revoke" are the names of users.
  const managesCredentials =
    name === "credentials" && /^(list|revoke)$/.test(first) && !settings.isSet("out");
  const command =
    name === "token" || name === "ca" || managesCredentials ? `${name} ${first}` : name;
  const is = (words: string, count: number): boolean =>
    command === words && operands.length === count;
  if (is("probe", 0)) return probe(settings.text("data-dir")).then(() => undefined);
  if (!settings.isSet("data-dir") && (is("init", 0) || is("join", 0) || is("join", 1))) {
    await setUpService(name === "init" ? "init" : "join", line);
    return undefined;
  }
  const local = new LocalMember(required(settings, "data-dir"));
  if (is("init", 0)) return initMember(local, line);
  if (is("join", 0) || is("join", 1)) return joinMember(local, line);
  if (is("autojoin", 0)) return autojoinMember(local, line);
  if (is("leave", 0)) await leave(local);
  else if (is("credentials", 1)) await writeCredentials(local, first, settings);
  else if (is("credentials list", 1)) await listCredentials(local);
  else if (is("credentials revoke", 2)) await revokeCredentials(local, second);
  else if (is("ca rotate", 1)) await rotateAuthorities(local, settings);
  else if (is("ca finish", 1)) await finishRotation(local);
  else if (is("ca status", 1)) await printAuthorities(local);
  else if (is("token create", 1)) printInfo(await local.createToken(lifetimeMs(settings, "ttl")));
  else if (is("token list", 1)) await listTokens(local);
  else if (is("token revoke", 2)) await revokeToken(local, second);
  else throw usageError(`invalid arguments; usage: ${usage(name)}`);
  return undefined;
}

/** Other members have no keys in their directory, so the ETCDCTL_ variables must describe them. */
async function probe(dataDir: string): Promise<void> {
  if (dataDir !== "" && (await isSecured(dataDir))) {
    await new LocalMember(dataDir).request("health");
    printInfo(`The member in ${dataDir} is healthy.`);
  } else {
    const { runInProcess } = await import("../process.ts");
    await runInProcess({ tool: "quorlet", args: ["endpoint", "health"] });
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
  const id = text.includes(".") ? tokenId(hashOf(parseToken(text).secret)) : text;
  await local.request("token-revoke", { id });
  printInfo(`Token ${id} is revoked.`);
}

async function leave(local: LocalMember): Promise<void> {
  const isRemoved = async (): Promise<boolean> => (await local.record()).removed === true;
  if (!(await isRemoved())) {
    // Fails immediately if the member is not running.
    await local.request("members");
    // A removed member can stop before it responds, so its record decides.
    const outcome = await local.request("leave").then(
      () => "the member has not stopped yet",
      (error) => (isFinal(error) ? Promise.reject(error) : reasonOf(error)),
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
