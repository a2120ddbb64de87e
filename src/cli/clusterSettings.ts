// Creates the cluster from flags and variables: endpoints, certificates and user.

import type { ClientLine } from "./clientLine.ts";
import type { ClusterSettings, Credentials } from "./cluster.ts";
import { parseEndpoint, tlsOf, withIssuers } from "./endpoints.ts";
import type { CommandIo } from "./environment.ts";
import { badArguments } from "./failure.ts";
import { type Globals, globalFlags, variableOf } from "./globals.ts";
import { requireUtf8 } from "./words.ts";

export async function settingsOf(
  globals: Globals,
  { tool, io }: { readonly tool: ClientLine["tool"]; readonly io: CommandIo },
): Promise<ClusterSettings> {
  if (globals.debug) {
    for (const name of Object.keys(globalFlags).sort()) {
      io.writeError(`${variableOf(name)}=${globals[name as keyof Globals]}`);
    }
  }
  const endpoints = await endpointsOf(globals);
  const tls = await tlsOf(globals);
  const isSecure = tls !== undefined;
  const usesTls = endpoints.some((endpoint) => parseEndpoint(endpoint, isSecure)?.isSecure);
  return {
    endpoints,
    isSecure,
    tls: usesTls ? await withIssuers(tls ?? {}, io.environment) : {},
    keepAlive: keepAliveOf(globals),
    credentials: await credentialsOf(globals, io),
    token: globals["auth-jwt-token"],
    dialTimeoutMs: globals["dial-timeout"],
    commandTimeoutMs: globals["command-timeout"],
    explains: tool === "quorlet",
  };
}

/** As in gRPC for Go: etcd sends away a client that pings more often than every five seconds. */
const pingEveryMsMin = 10_000;
const pingAnswerMsDefault = 20_000;
const timerMsMax = 2 ** 31 - 1;

function keepAliveOf(globals: Globals): ClusterSettings["keepAlive"] {
  const afterMs = Math.min(globals["keepalive-time"], timerMsMax);
  const answerMs = Math.min(globals["keepalive-timeout"], timerMsMax);
  return {
    afterMs: afterMs > 0 ? Math.max(afterMs, pingEveryMsMin) : 0,
    answerMsMax: answerMs > 0 ? answerMs : pingAnswerMsDefault,
  };
}

async function endpointsOf(globals: Globals): Promise<readonly string[]> {
  const domain = globals["discovery-srv"];
  if (domain === "") return globals.endpoints;
  const { discoverEndpoints } = await import("./srvEndpoints.ts");
  const { resolveSrv } = await import("node:dns/promises");
  return await discoverEndpoints(globals, resolveSrv);
}

interface UserFlags {
  readonly user: string;
  readonly password: string;
}

export async function credentialsOf(
  { user, password }: UserFlags,
  io: CommandIo,
): Promise<Credentials | undefined> {
  if (user === "") return undefined;
  if (password !== "") return { name: user, password };
  const at = user.indexOf(":");
  if (at !== -1) return { name: user.slice(0, at), password: user.slice(at + 1) };
  const typed = await io.askSecret("Password: ");
  if (typed === undefined) throw badArguments("no password was typed");
  return { name: user, password: requireUtf8("the password", typed) };
}
