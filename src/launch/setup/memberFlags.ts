// Derives the configuration to store from the flags of `init` and `join`.

import { resolve } from "node:path";
import { fileFlags, serverFlags } from "../../commandLine/catalog/serverFlags.ts";
import { flagNames } from "../../commandLine/flags/serverFlag.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { splitCommaList } from "../../commandLine/flags/serverValues.ts";
import { parseAddress } from "../../net/address.ts";
import { httpsUrl, listenHost, parseHost } from "../../setup/hostName.ts";
import type { MemberConfig } from "../../setup/setupRecord.ts";
import { isStream } from "../serve/logging.ts";
import type { ServeFlag } from "../settings/settings.ts";
import type { SetupLine } from "./setupLine.ts";
import { readTunnel } from "./tunnelFlag.ts";

const otherPorts =
  "(use --peer-port PORT to listen on another port, --tunnel https://HOST behind an HTTP proxy, or --initial-advertise-peer-urls https://HOST:PORT behind a TCP proxy)";

interface MemberFlags {
  /** The server's flags for this start, which take precedence over its variables. */
  readonly flags: ReadonlyMap<ServeFlag, string>;
  readonly config: MemberConfig;
}

export function memberFlags(line: SetupLine): MemberFlags {
  const { settings } = line;
  const setFlags = flagNames(serverFlags).filter((flag) => settings.isSet(flag));
  const conflict = setFlags.find((flag) => serverFlags[flag].inSetup === "refused");
  if (conflict !== undefined) {
    throw usageError(
      `${settings.sourceOf(conflict)} cannot be used with init or join, which configure certificates and membership`,
    );
  }

  const values = setFlags.map((flag) => [flag, settings.text(flag)] as const);
  const flags = new Map([
    ...defaults(line),
    ...values.filter(([flag]) => settings.isFromFlag(flag)),
  ]);
  const stored = [...new Map([...values, ...flags])]
    .filter(([flag]) => fileFlags[flag].inSetup !== "transient")
    .map(([flag, text]) => [flag, withAbsolutePaths(flag, text)]);

  return {
    flags,
    config: {
      flags: Object.fromEntries(stored),
      tlsSans: settings.list("tls-san").map((host) => checkHost(line, "tls-san", host)),
      certTtlMs: settings.lifetimeMs("cert-ttl", 5),
    },
  };
}

/** A later start may have another working directory. */
function withAbsolutePaths(flag: ServeFlag, text: string): string {
  if (fileFlags[flag].isPath) return resolve(text);
  if (flag === "access-log") return text === "stdout" ? text : resolve(text);
  if (flag === "log-outputs") {
    return splitCommaList(text)
      .map((name) => (isStream(name) ? name : resolve(name)))
      .join();
  }
  if (flag !== "auth-token") return text;
  return text.replace(/(?<=,\s*(?:pub|priv)-key\s*=)[^,]+/g, (file) => resolve(file.trim()));
}

/** The URLs shadow ETCD_ variables, which a container image may set to http:// URLs. */
function defaults(line: SetupLine): MemberFlags["flags"] {
  const { settings } = line;
  const tunnel = readTunnel(line);
  const isDirect = tunnel === undefined || settings.isSet("advertise");
  const host = isDirect
    ? checkHost(line, "advertise", settings.required("advertise"))
    : tunnel.host;

  const client = settings.integer("client-port");
  const peer = settings.integer("peer-port");
  if (client === peer) throw settings.invalid("peer-port", "different from --client-port");

  const name = settings.isChanged("peer-port") ? `${host}-${peer}` : host;
  const clientUrls: string[] = [];
  if (tunnel) clientUrls.push(tunnel.url);
  if (isDirect) clientUrls.push(httpsUrl(host, client));

  return new Map([
    ...(settings.isSet("name") ? [] : [["name", name] as const]),
    ["listen-client-urls", httpsUrl(listenHost(host), client)],
    ["listen-peer-urls", httpsUrl(listenHost(host), peer)],
    ["advertise-client-urls", clientUrls.join()],
    ["initial-advertise-peer-urls", tunnel?.url ?? httpsUrl(host, peer)],
  ]);
}

function checkHost({ settings }: SetupLine, flag: "advertise" | "tls-san", text: string): string {
  const host = parseHost(text);
  if (host !== undefined) return host;

  const requirement = "a host name or a specific IP address, without a scheme or port";
  const hasSchemeOrPort =
    flag === "advertise" && (text.includes("://") || parseAddress(text) !== undefined);
  throw settings.invalid(flag, hasSchemeOrPort ? `${requirement} ${otherPorts}` : requirement);
}
