// `--production` of `init` and `autojoin`: configures the running cluster, and first names the
// clients that authentication will reject.
import { setTimeout as sleep } from "node:timers/promises";
import { StartError } from "../../base/startError.ts";
import { shellWord } from "../../base/text/shellWord.ts";
import { splitCommaList } from "../../commandLine/flags/serverValues.ts";
import { parseServerUrl } from "../../commandLine/flags/urls.ts";
import { errorReason, fieldsOf, listOf } from "../../pki/protocol.ts";
import type { LocalMember } from "../../setup/localMember.ts";
import { RepeatedWarning } from "../../telemetry/repeatedWarning.ts";
import { printInfo, printWarning } from "../output/print.ts";
import { withLocal } from "./remoteAccess.ts";

const namesMax = 100;
const retryMs = 250;
/** A member that is starting has no quorum for a while. */
const quietMs = 10_000;

export async function prepareProduction(local: LocalMember): Promise<void> {
  try {
    await provision(local);
  } catch (cause) {
    const message = `--production is incomplete (${errorReason(cause)}): repeat the command`;
    throw new StartError(message, { cause });
  }
}

/** Keeps retrying: a container's member must keep running, and nobody can repeat its command. */
export async function prepareProductionWhenReady(local: LocalMember): Promise<void> {
  const warning = new RepeatedWarning(printWarning, quietMs);
  for (;;) {
    await sleep(retryMs, undefined, { ref: false });
    try {
      await local.currentMembers();
      return await provision(local);
    } catch (error) {
      warning.failed(`--production is incomplete, retrying: ${errorReason(error)}`);
    }
  }
}

const provision = (local: LocalMember): Promise<void> =>
  withLocal(local.dataDir, (remote) =>
    remote.provisioner(printInfo).prepareProduction((users) => warnOfLockout(local, users)),
  );

/** @param users the users that have any permission. */
async function warnOfLockout(local: LocalMember, users: ReadonlySet<string>): Promise<void> {
  const valid = listOf((await local.request("credentials-list")).certificates)
    .map(fieldsOf)
    .filter(({ revoked, expiresMs }) => !revoked && Number(expiresMs) > Date.now());
  const names = [...new Set(valid.map(({ name }) => `${name}`))]
    .filter((name) => !users.has(name))
    .sort();

  if (names.length > 0) {
    const lines = [
      "authentication locks out these clients, which have no permissions:",
      ...names.slice(0, namesMax).map((name) => `  ${shellWord(name)}`),
    ];
    if (names.length > namesMax) lines.push(`  and ${names.length - namesMax} more`);
    lines.push(
      "This command gives a client access again, also with its current certificate:",
      "  quorlet credentials NAME --prefix PREFIX --out DIR",
    );
    printWarning(lines.join("\n"));
  }

  const { flags = {} } = (await local.record()).config ?? {};
  const plain = ["listen-client-urls", "listen-client-http-urls"].flatMap((flag) =>
    splitCommaList(flags[flag] ?? "").filter((url) => !parseServerUrl(flag, url).isTls),
  );
  for (const url of plain) {
    printWarning(`authentication locks out the clients of ${url} that have no password`);
  }
}
