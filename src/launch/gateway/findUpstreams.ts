// Finds the endpoints to which the gateway forwards: in its flags, a client's directory or DNS.
import type { SrvRecord } from "node:dns";
import { readFileSync } from "node:fs";
import { errorMessage } from "../../base/builtins.ts";
import { ConfigError } from "../../base/configError.ts";
import { namingFile } from "../../base/fileError.ts";
import { discoverEndpoints } from "../../cli/connection/srvEndpoints.ts";
import { withIssuers } from "../../cli/connection/tlsFiles.ts";
import { directoryFlags } from "../../client/credentialDirectory.ts";
import { splitCommaList } from "../../commandLine/flags/serverValues.ts";
import { dialStepMsMax, parseUpstream, type Upstream } from "../../gateway/upstreams.ts";
import { dial } from "../../net/dial.ts";
import { resolveSrv } from "../../net/srvLookup.ts";
import { printWarning } from "../output/print.ts";
import type { GatewaySettings } from "./access.ts";

type SrvResolver = (name: string) => Promise<readonly SrvRecord[]>;

/** @throws {ConfigError | FileError} */
export async function findUpstreams(
  settings: GatewaySettings,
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

  const names =
    settings.isSet("credentials") && !settings.isSet("endpoints")
      ? splitCommaList(directoryFlags(settings.text("credentials")).endpoints)
      : settings.list("endpoints");
  if (names.length === 0) throw settings.invalid("endpoints", "a list of member addresses");

  const hasFiles = settings.firstSet("credentials", "cacert", "cert") !== undefined;
  const hasTls = hasFiles || !settings.bool("insecure-transport");
  return names.map((name) => parseUpstream(name, hasTls));
}

async function discoverUpstreams(
  settings: GatewaySettings,
  resolve: SrvResolver,
): Promise<readonly Upstream[]> {
  const flags = {
    "discovery-srv": settings.text("discovery-srv"),
    "discovery-srv-name": settings.text("discovery-srv-name"),
    "insecure-discovery": settings.bool("insecure-discovery"),
  };

  const found = await discoverEndpoints(flags, resolve).catch((error) => {
    printWarning(errorMessage(error));
    return [];
  });

  const upstreams = found.map(({ url, priority }) => ({ ...parseUpstream(url), priority }));
  return flags["insecure-discovery"] ? upstreams : await selectVerified(upstreams, settings);
}

/** DNS is not trusted, so each endpoint must have a certificate for the domain itself. */
async function selectVerified(
  upstreams: readonly Upstream[],
  settings: GatewaySettings,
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
