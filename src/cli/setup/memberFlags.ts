// Derives the server's flags from those of `init` and `join`.
import { randomUUID } from "node:crypto";
import { isIP, isIPv4, isIPv6 } from "node:net";
import { networkInterfaces } from "node:os";
import type { PkiDirectory } from "../../server/enrollment/pkiDirectory.ts";
import { addressText } from "../../server/host/address.ts";
import { usageError } from "../flags/serverSyntax.ts";
import { serverFlags } from "../serve/flags.ts";
import type { Settings } from "../serve/settings.ts";
import { required, type SetupLine } from "./setupLine.ts";

/** Flags that would replace the generated certificates or membership. */
const conflicting =
  /^(config-file|initial-cluster.*|discovery.*|from-etcd|(peer-)?auto-tls|peer-client-(cert|key)-file)$/;
/** High enough for concurrent joins and read replicas. */
const learnersMax = 16;

export function memberFlags({ given, settings }: SetupLine, pki: PkiDirectory): readonly string[] {
  const fixed = {
    "cert-file": pki.file("server.pem"),
    "key-file": pki.file("server.pem"),
    "trusted-ca-file": pki.file("client-ca.crt"),
    "client-cert-auth": true,
    "peer-cert-file": pki.file("peer.pem"),
    "peer-key-file": pki.file("peer.pem"),
    "peer-trusted-ca-file": pki.file("peer-ca.crt"),
    "peer-client-cert-auth": true,
    // Behind NAT, a member connects from an address that it does not know.
    "peer-skip-client-san-verification": true,
    // Gives each new cluster its own ID.
    "initial-cluster-token": randomUUID(),
  };
  for (const flag of Object.keys(serverFlags)) {
    if (!settings.isSet(flag) || !(flag in fixed || conflicting.test(flag))) continue;
    throw usageError(
      `${settings.sourceOf(flag)} cannot be used with init or join, which configure certificates and membership`,
    );
  }
  const passed = [...given].filter(([flag, text]) => flag in serverFlags && text !== "");
  const flags = { ...defaults(settings), ...Object.fromEntries(passed), ...fixed };
  return Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
}

/** The URLs shadow ETCD_ variables, which a container image may set to http:// URLs. */
function defaults(settings: Settings): Readonly<Record<string, string | number>> {
  const host = checkHost(settings, "advertise", required(settings, "advertise"));
  const [client, peer] = [settings.integer("client-port"), settings.integer("peer-port")];
  if (client === peer) throw settings.invalid("peer-port", "different from --client-port");
  const url = (at: string, port: number): string => `https://${addressText({ host: at, port })}`;
  const name = settings.isChanged("peer-port") ? `${host}-${peer}` : host;
  return {
    ...(!settings.isSet("name") && { name }),
    ...(!settings.isSet("max-learners") && { "max-learners": learnersMax }),
    "listen-client-urls": url(listenHost(host), client),
    "listen-peer-urls": url(listenHost(host), peer),
    "advertise-client-urls": url(host, client),
    "initial-advertise-peer-urls": url(host, peer),
  };
}

export function checkHost(settings: Settings, flag: string, text: string): string {
  const host = text.replace(/^\[(.*)\]$/, "$1").toLowerCase();
  const isName = /^(?![\d.]+$)[\w-]+(\.[\w-]+)*$/.test(host) && host.length <= 253;
  if (isName || (isIP(host) !== 0 && !/^[0.:]+$|%/.test(host))) return host;
  throw settings.invalid(flag, "a host name or a specific IP address, without a scheme or port");
}

/** All interfaces, since an advertised address may belong to a NAT gateway; loopback stays local. */
function listenHost(host: string): string {
  if (/^(localhost|127\.[\d.]+|::1)$/.test(host)) return host;
  if (isIPv4(host)) return "0.0.0.0";
  const addresses = Object.values(networkInterfaces()).flat();
  return isIPv6(host) || addresses.some((one) => one?.family === "IPv6") ? "::" : "0.0.0.0";
}
