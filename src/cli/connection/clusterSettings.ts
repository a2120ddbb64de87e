// Creates the cluster from flags and variables: endpoints, certificates and user.

import type { ClusterSettings } from "../../admin/connection/clusterConnection.ts";
import { badArguments } from "../../admin/failure.ts";
import type { Credentials } from "../../client/connection/channel.ts";
import type { Tool } from "../../commandLine/clientLine.ts";
import { parseEndpoint } from "../../net/endpoint.ts";
import { withoutLogin } from "../../net/proxyRules.ts";
import { type Globals, globalFlags, parseProxyFlag, toEtcdctlVariable } from "../globals.ts";
import { requireUtf8 } from "../input/words.ts";
import type { CommandIo } from "../io/environment.ts";
import { readTlsFiles, withIssuers } from "./tlsFiles.ts";

/** The value of --data-dir, and the other flags on the command line. */
export interface LocalFlags {
  readonly dataDir: string;
  readonly given: ReadonlyMap<string, string>;
}

interface Access {
  readonly endpoints: ClusterSettings["endpoints"];
  readonly tls: ClusterSettings["tls"] | undefined;
  /** This host's member. It is reached directly, and the others in the way that it reaches them. */
  readonly own?: { readonly address: string; readonly httpProxy: string };
}

interface SettingsContext {
  readonly tool: Tool;
  readonly io: CommandIo;
  readonly local?: LocalFlags | undefined;
}

export async function loadClusterSettings(
  globals: Globals,
  { tool, io, local }: SettingsContext,
): Promise<ClusterSettings> {
  if (globals.debug) {
    for (const name of Object.keys(globalFlags).sort()) {
      const text = `${globals[name as keyof Globals]}`;
      io.writeError(
        `${toEtcdctlVariable(name)}=${name === "http-proxy" ? withoutLogin(text) : text}`,
      );
    }
  }

  const { endpoints, tls, own }: Access = local
    ? await localConnection(globals, local)
    : { endpoints: await resolveEndpoints(globals), tls: await readTlsFiles(globals) };
  const proxy = parseProxyFlag(globals["http-proxy"] || (own?.httpProxy ?? ""), io.environment);
  const isSecure = tls !== undefined;
  const usesTls = endpoints.some((endpoint) => parseEndpoint(endpoint, isSecure)?.isSecure);

  return {
    endpoints,
    isSecure,
    proxy: proxy && { ...proxy, exceptions: `${proxy.exceptions},${own?.address ?? ""}` },
    tls: usesTls ? await withIssuers(tls ?? {}, io.environment) : {},
    reloadTls: async () => {
      const current = local
        ? (await localConnection(globals, local)).tls
        : await readTlsFiles(globals);
      return usesTls ? await withIssuers(current ?? {}, io.environment) : {};
    },
    idleTimeoutMs: chooseIdleTimeout(globals, endpoints.length),
    ...(globals["keepalive-time"] > 0 && { failoverMs: Math.ceil(globals["keepalive-time"]) }),
    credentials: await readCredentials(globals, io),
    token: globals["auth-jwt-token"],
    dialTimeoutMs: globals["dial-timeout"],
    commandTimeoutMs: globals["command-timeout"],
    requestBytesMax: globals["max-request-bytes"],
    responseBytesMax: globals["max-recv-bytes"],
    hasDetailedErrors: tool === "quorlet",
    warn: (message) => io.writeError(`Warning: ${message}`),
  };
}

/** The directory overrides ETCDCTL_ variables, which may describe another cluster. */
async function localConnection(globals: Globals, { dataDir, given }: LocalFlags): Promise<Access> {
  if (dataDir === "") throw badArguments("--data-dir must not be empty");
  const other = ["cacert", "cert", "key", "discovery-srv"].find((flag) => given.has(flag));
  if (other !== undefined) throw badArguments(`--${other} cannot be used with --data-dir`);

  const { localAccess } = await import("./localAccess.ts");
  const access = await localAccess(dataDir);
  return given.has("endpoints") ? { ...access, endpoints: globals.endpoints } : access;
}

/** A single endpoint may have no other member behind it, so writes and downloads wait longer. */
function chooseIdleTimeout(globals: Globals, endpointCount: number): number {
  const { "keepalive-time": timeMs, "keepalive-timeout": timeoutMs } = globals;
  if (timeMs <= 0) return Number.POSITIVE_INFINITY;
  return Math.ceil(timeMs + (endpointCount > 1 ? 0 : Math.max(0, timeoutMs)));
}

async function resolveEndpoints(globals: Globals): Promise<readonly string[]> {
  const domain = globals["discovery-srv"];
  if (domain === "") return globals.endpoints;
  const { discoverEndpoints } = await import("./srvEndpoints.ts");
  const { resolveSrv } = await import("../../net/srvLookup.ts");
  const found = await discoverEndpoints(globals, resolveSrv);
  return found.map(({ url }) => url);
}

async function readCredentials(
  { user, password }: Globals,
  io: CommandIo,
): Promise<Credentials | undefined> {
  if (user === "") return undefined;
  if (password !== "") return { user, password };

  const at = user.indexOf(":");
  if (at !== -1) return { user: user.slice(0, at), password: user.slice(at + 1) };

  const typed = await io.promptSecret("Password: ");
  if (typed === undefined) throw badArguments("a password is required, but none was entered");
  return { user, password: requireUtf8("the password", typed) };
}
