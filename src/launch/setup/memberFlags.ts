// Derives the configuration to store from the flags of `init` and `join`.

import { resolve } from "node:path";
import { serverFlags } from "../../commandLine/catalog/serverFlags.ts";
import { type FlagName, flagEntries, flagNames } from "../../commandLine/flags/flagName.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { splitCommaList } from "../../commandLine/flags/serverValues.ts";
import { parseAddress } from "../../net/address.ts";
import { httpsUrl, listenHost, parseHost } from "../../setup/hostName.ts";
import type { Flags, MemberConfig } from "../../setup/setupRecord.ts";
import { isStream } from "../serve/logging.ts";
import type { Settings } from "../settings/settings.ts";
import { lifetimeMs, required, type SetupLine } from "./setupLine.ts";
import { readTunnel } from "./tunnelFlag.ts";

const otherPorts =
  "(use --peer-port PORT to listen on another port, --tunnel https://HOST behind an HTTP proxy, or --initial-advertise-peer-urls https://HOST:PORT behind a TCP proxy)";

interface MemberFlags {
  /** The server's command line for this start. */
  readonly args: readonly string[];
  readonly config: MemberConfig;
}

export function memberFlags({ given, settings }: SetupLine): MemberFlags {
  // The --key-file of `init` and `autojoin` is the key of a backup.
  const isBackupKey = (flag: FlagName): boolean =>
    flag === "key-file" && Boolean(given.get(flag)) && settings.flag(flag) !== serverFlags[flag];
  const setFlags = flagNames(serverFlags).filter(
    (flag) => settings.isSet(flag) && !isBackupKey(flag),
  );
  const conflict = setFlags.find((flag) => serverFlags[flag]?.inSetup === "refused");
  if (conflict !== undefined) {
    throw usageError(
      `${settings.sourceOf(conflict)} cannot be used with init or join, which configure certificates and membership`,
    );
  }

  const readValues = (flags: readonly FlagName[]): Flags =>
    Object.fromEntries(flags.map((flag) => [flag, settings.text(flag)]));
  const line = { ...defaults(settings), ...readValues(setFlags.filter((flag) => given.get(flag))) };
  const stored = flagEntries({ ...readValues(setFlags), ...line })
    .filter(([flag]) => serverFlags[flag]?.inSetup !== "transient")
    .map(([flag, text]) => [flag, withAbsolutePaths(flag, text)]);

  return {
    args: Object.entries(line).map(([flag, text]) => `--${flag}=${text}`),
    config: {
      flags: Object.fromEntries(stored),
      tlsSans: settings.list("tls-san").map((host) => checkHost(settings, "tls-san", host)),
      certTtlMs: lifetimeMs(settings, "cert-ttl", 5),
    },
  };
}

/** A later start may have another working directory. */
function withAbsolutePaths(flag: FlagName, text: string): string {
  if (serverFlags[flag]?.isPath) return resolve(text);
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
function defaults(settings: Settings): Flags {
  const tunnel = readTunnel(settings);
  const isDirect = tunnel === undefined || settings.isSet("advertise");
  const host = isDirect
    ? checkHost(settings, "advertise", required(settings, "advertise"))
    : tunnel.host;

  const client = settings.integer("client-port");
  const peer = settings.integer("peer-port");
  if (client === peer) throw settings.invalid("peer-port", "different from --client-port");

  const name = settings.isChanged("peer-port") ? `${host}-${peer}` : host;
  const clientUrls: string[] = [];
  if (tunnel) clientUrls.push(tunnel.url);
  if (isDirect) clientUrls.push(httpsUrl(host, client));

  return {
    ...(!settings.isSet("name") && { name }),
    "listen-client-urls": httpsUrl(listenHost(host), client),
    "listen-peer-urls": httpsUrl(listenHost(host), peer),
    "advertise-client-urls": clientUrls.join(),
    "initial-advertise-peer-urls": tunnel?.url ?? httpsUrl(host, peer),
  };
}

function checkHost(settings: Settings, flag: FlagName, text: string): string {
  const host = parseHost(text);
  if (host !== undefined) return host;

  const requirement = "a host name or a specific IP address, without a scheme or port";
  const hasSchemeOrPort =
    flag === "advertise" && (text.includes("://") || parseAddress(text) !== undefined);
  throw settings.invalid(flag, hasSchemeOrPort ? `${requirement} ${otherPorts}` : requirement);
}
