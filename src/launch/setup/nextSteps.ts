// The commands that `init` and `join` suggest when their member is ready.

import { existsSync } from "node:fs";
import { createServer } from "node:net";
import { resolve } from "node:path";
import { isLoopback } from "../../base/loopback.ts";
import { shellWord } from "../../base/text/shellWord.ts";
import { findHostMember } from "../../cli/connection/target.ts";
import { ownName } from "../../cli/output/printedCommand.ts";
import { listenOn } from "../../net/listen.ts";
import { isTunnelUrl } from "../../net/tunnelUrl.ts";
import { errorReason, fieldsOf, type Json, listOf } from "../../pki/protocol.ts";
import { parseHost } from "../../setup/hostName.ts";
import type { LocalMember } from "../../setup/localMember.ts";
import { printError } from "../output/print.ts";
import type { SetupLine } from "./setupLine.ts";
import { sharedFlags } from "./sharedFlags.ts";

/** A smaller cluster tolerates no failure. */
const votersMin = 3;
const portMax = 65_535;
const portTriesMax = 100;

export interface TokenChoice {
  /** The lifetime of the join token to create. None is created if it is 0 or missing. */
  readonly tokenMs?: number;
  /** The token on the command line, if it has just admitted this member. */
  readonly usedToken?: string | undefined;
}

/** At a terminal, the text ends with the command to run next. */
export async function nextSteps(
  local: LocalMember,
  line: SetupLine,
  { tokenMs = 0, usedToken }: TokenChoice,
): Promise<string> {
  const quorlet = ownName(process.env);
  const isFound =
    !line.settings.isSet("data-dir") && (await findHostMember(new Map(), process.env));
  const dataDirFlag = isFound ? "" : ` --data-dir ${shellWord(local.dataDir)}`;
  const create = `To add a member, create a token:\n  ${quorlet} token create${dataDirFlag}`;

  const { members, isAuthEnabled } = await local.request("members").catch((): Json => ({}));
  const connect = isAuthEnabled
    ? `To connect a client:\n  ${quorlet} credentials NAME --prefix PREFIX${dataDirFlag} --out DIR`
    : `To connect a client, with full access:\n  ${quorlet} credentials NAME${dataDirFlag} --out DIR`;

  const isTerminal = process.stdout.isTTY;
  const voters = listOf(members).filter((one) => !fieldsOf(one).isLearner);
  const isComplete = isTerminal && voters.length >= votersMin;
  const reusableToken = isTerminal && !isComplete ? usedToken : undefined;
  const token = tokenMs > 0 ? await createToken(local, tokenMs) : reusableToken;
  const add = token === undefined ? create : await joinStep(local, line, token);

  if (!isTerminal) return `${add}\n${connect}`;
  const list = `To list the members:\n  ${quorlet} member list${dataDirFlag}`;
  return (isComplete ? [add, connect, list] : [connect, add]).join("\n\n");
}

function createToken(local: LocalMember, tokenMs: number): Promise<string | undefined> {
  return local.createToken(tokenMs).catch((error) => {
    printError(`cannot create a join token: ${errorReason(error)}`);
    return undefined;
  });
}

async function joinStep(local: LocalMember, line: SetupLine, token: string): Promise<string> {
  const { settings } = line;
  const { config, peerUrls } = await local.record();
  const join = `  ${ownName(process.env)} join ${shellWord(token)}`;
  const shared = sharedFlags(config?.flags ?? {});
  const isTunnel = peerUrls?.some(isTunnelUrl) === true;
  const host = parseHost(settings.text("advertise")) ?? "";

  // No other host can reach a member on a loopback address.
  if (process.stdout.isTTY && !isTunnel && isLoopback(host)) {
    const ownPort = Math.max(settings.integer("client-port"), settings.integer("peer-port"));
    const [client = "PORT", peer = "PORT"] = await freePortsAbove(ownPort, host);
    const place = `--data-dir ${shellWord(unusedSibling(local.dataDir))}`;
    const address = `--advertise ${shellWord(host)} --client-port ${client} --peer-port ${peer}`;
    const command = [join, place, ...shared, address].join(" ");
    return `To add a member, run this in another terminal. Keep the token secret.\n${command}`;
  }

  // Without --data-dir, the other hosts also run their members as a service.
  const place = settings.isSet("data-dir") ? [`--data-dir ${shellWord(local.dataDir)}`] : [];
  const command = [join, ...place, ...shared, isTunnel ? "--tunnel URL" : "--advertise HOST"];
  return `To add a member, run this on another host. Keep the token secret.\n${command.join(" ")}`;
}

/** After `m1` comes `m2`, and after `data` comes `data-2`. */
function unusedSibling(directory: string): string {
  const [, stem, digits] = /^(.*?)(\d{1,6})?\/*$/s.exec(directory) ?? [];
  const isDots = /(^|\/)\.\.?$/.test(stem ?? "") && digits === undefined;
  const base = isDots ? resolve(directory) : stem;
  for (let number = Number(digits ?? 1) + 1; ; number++) {
    const sibling = `${base}${digits === undefined ? "-" : ""}${number}`;
    if (!existsSync(sibling)) return sibling;
  }
}

/** @returns two ports, or fewer if the next ones are all in use. */
async function freePortsAbove(ownPort: number, host: string): Promise<readonly number[]> {
  const ports: number[] = [];
  const lastPort = Math.min(portMax, ownPort + portTriesMax);
  for (let port = ownPort + 1; port <= lastPort && ports.length < 2; port++) {
    const server = createServer();
    await listenOn(server, { host, port }).then(
      () => ports.push(port),
      () => {},
    );
    server.close();
  }
  return ports;
}
