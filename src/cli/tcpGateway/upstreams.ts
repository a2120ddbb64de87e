// Finds the endpoints to which the gateway forwards: in its flags, a client's directory or DNS.
import type { SrvRecord } from "node:dns";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { networkInterfaces } from "node:os";
import { errorMessage } from "../../base/builtins.ts";
import { namingFile } from "../../base/fileError.ts";
import { directoryFlags } from "../../client/credentialDirectory.ts";
import { type DialOptions, dial } from "../../protocol/net/dial.ts";
import { resolveSrv } from "../../protocol/net/dnsQueries.ts";
import { resolveAllAddresses } from "../../protocol/net/nameResolver.ts";
import { hostOf, portOf, withoutLogin } from "../../protocol/net/proxyRules.ts";
import { parseEndpoint, withIssuers } from "../connection/endpoints.ts";
import { discoverEndpoints } from "../connection/srvEndpoints.ts";
import { splitCommaList } from "../flags/values.ts";
import { ConfigError } from "../serve/configError.ts";
import { printWarning } from "../serve/print.ts";
import type { Settings } from "../serve/settings.ts";

/** Limits each step of a connection attempt: the lookup, TCP, a proxy's response and so on. */
export const dialStepMsMax = 5_000;

export interface Upstream {
  /** The endpoint as the user wrote it. */
  readonly name: string;
  readonly url: URL;
  readonly route: Pick<DialOptions, "socketPath" | "tunnel">;
  /** Lower values are preferred, as in SRV records. */
  readonly priority: number;
}

type SrvResolver = (name: string) => Promise<readonly SrvRecord[]>;

/** @throws {ConfigError | FileError} */
export async function findUpstreams(
  settings: Settings,
  resolve: SrvResolver = resolveSrv,
): Promise<readonly Upstream[]> {
  if (settings.isSet("discovery-srv")) {
    const discovered = await discoverUpstreams(settings, resolve);
    if (discovered.length > 0) return discovered;

    // The default endpoint may belong to any cluster.
    if (!settings.isSet("endpoints")) {
      throw new ConfigError("--discovery-srv found no usable endpoint");
    }
  }

  const hasCredentials = settings.isSet("credentials");
  const names =
    hasCredentials && !settings.isSet("endpoints")
      ? splitCommaList(directoryFlags(settings.text("credentials")).endpoints)
      : settings.list("endpoints");
  if (names.length === 0) throw settings.invalid("endpoints", "a list of member addresses");

  const hasTls =
    hasCredentials ||
    ["cacert", "cert"].some((name) => settings.isSet(name)) ||
    !settings.bool("insecure-transport");
  return names.map((name) => parseUpstream(name, hasTls));
}

/**
 * @param hasTls whether an endpoint without a scheme uses TLS. That selects HTTPS_PROXY instead of
 * HTTP_PROXY, and matters for --follow.
 */
export function parseUpstream(text: string, hasTls = false): Upstream {
  const name = withoutLogin(text);
  const endpoint = text.includes(":") ? parseEndpoint(text, hasTls) : undefined;
  if (endpoint === undefined) {
    throw new ConfigError(`an endpoint must be HOST:PORT or a URL; received "${name}"`);
  }

  // Commands recognize a proxy's https URL by its certificate, which the gateway does not see.
  // But a member's own URL has no path.
  const { origin, socketPath, tunnel } = endpoint;
  const isTunnel = tunnel !== undefined && (!tunnel.isFallback || tunnel.url.pathname !== "/");
  return { name, url: new URL(origin), route: isTunnel ? { tunnel } : { socketPath }, priority: 0 };
}

async function discoverUpstreams(
  settings: Settings,
  resolve: SrvResolver,
): Promise<readonly Upstream[]> {
  const flags = {
    "discovery-srv": settings.text("discovery-srv"),
    "discovery-srv-name": settings.text("discovery-srv-name"),
    "insecure-discovery": settings.bool("insecure-discovery"),
  };

  // The endpoints have the order of their records.
  const records: SrvRecord[] = [];
  const names = await discoverEndpoints(flags, async (service) => {
    const found = await resolve(service);
    records.push(...found);
    return found;
  }).catch((error) => {
    printWarning(errorMessage(error));
    return [];
  });

  const upstreams = names.map((name, i) => ({
    ...parseUpstream(name),
    priority: records[i]?.priority ?? 0,
  }));
  return flags["insecure-discovery"] ? upstreams : await selectVerified(upstreams, settings);
}

/** DNS is not trusted, so each endpoint must have a certificate for the domain itself. */
async function selectVerified(
  upstreams: readonly Upstream[],
  settings: Settings,
): Promise<readonly Upstream[]> {
  const path = settings.text("trusted-ca-file");
  const { ca } = await withIssuers(
    path === "" ? {} : { ca: namingFile("read", path, () => readFileSync(path, "utf8")) },
    process.env,
  );
  const tls = {
    ca: ca as string | string[] | undefined,
    servername: settings.text("discovery-srv"),
  };

  const verified = upstreams.map(async (upstream) => {
    try {
      const socket = await dial(upstream.url, { tls, timeoutMs: dialStepMsMax });
      socket.destroy();
      return [upstream];
    } catch (error) {
      printWarning(`ignoring the discovered endpoint ${upstream.name}: ${errorMessage(error)}`);
      return [];
    }
  });
  return (await Promise.all(verified)).flat();
}

export const isWildcard = (address: string): boolean => address === "::" || address === "0.0.0.0";

/** @throws {ConfigError} if an endpoint is the gateway itself, which would forward without end. */
export async function rejectLoops(
  upstreams: readonly Upstream[],
  listener: AddressInfo,
): Promise<void> {
  for (const { name, url, route } of upstreams) {
    const target = route.tunnel?.url ?? url;
    if (route.socketPath !== undefined || portOf(target) !== listener.port) continue;

    // Only a proxy may be able to resolve the name.
    const signal = AbortSignal.timeout(dialStepMsMax);
    const addresses = await resolveAllAddresses(hostOf(target), signal).catch(() => []);
    if (addresses.some((address) => reachesListener(address, listener))) {
      throw new ConfigError(
        `an endpoint must not be the gateway's own address; received "${name}"`,
      );
    }
  }
}

function reachesListener(address: string, listener: AddressInfo): boolean {
  if (address === listener.address || isWildcard(address)) return true;
  if (!isWildcard(listener.address)) return false;

  const interfaces = Object.values(networkInterfaces()).flat();
  return address.startsWith("127.") || interfaces.some((one) => one?.address === address);
}
