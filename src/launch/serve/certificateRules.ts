// The settings that restrict the certificates of callers: their spellings and their checks.

import { ConfigError } from "../../base/configError.ts";
import { parseBool } from "../../commandLine/flags/serverValues.ts";
import type { ServeFlag, ServeSettings } from "../settings/settings.ts";

/** The flags of one port. */
type PortFlags = typeof clientFlags | typeof peerFlags;

export const clientFlags = {
  listen: "listen-client-urls",
  certFile: "cert-file",
  autoTls: "auto-tls",
  certAuth: "client-cert-auth",
  caFile: "trusted-ca-file",
  crlFile: "client-crl-file",
  allowedHostname: "client-cert-allowed-hostname",
  allowedCn: "client-cert-allowed-cn",
} as const;

export const peerFlags = {
  listen: "listen-peer-urls",
  certFile: "peer-cert-file",
  autoTls: "peer-auto-tls",
  certAuth: "peer-client-cert-auth",
  caFile: "peer-trusted-ca-file",
  crlFile: "peer-crl-file",
  allowedHostname: "peer-cert-allowed-hostname",
  allowedCn: "peer-cert-allowed-cn",
} as const;

/** Each rule, with the end of the names under which etcd's releases and their users write it. */
const spellings = [
  ["certAuth", /clientcertauth$/],
  ["caFile", /^(client|peer)?(trusted)?cafile$/],
  ["crlFile", /crlfile$/],
  ["allowedHostname", /allowedhostnames?$/],
  ["allowedCn", /allowedcns?$/],
] as const;

export const rulesOf = (port: PortFlags): readonly ServeFlag[] =>
  spellings.map(([rule]) => port[rule]);

/** The rules that make a port require a certificate, and limit which ones it admits. */
const limitsOf = (port: PortFlags): readonly ServeFlag[] => [
  port.caFile,
  port.allowedHostname,
  port.allowedCn,
];

/** Returns the flags of which each puts a rule in force. */
export function listEnforcers(flag: ServeFlag): readonly ServeFlag[] {
  const port = [clientFlags, peerFlags].find(({ certAuth }) => certAuth === flag);
  return port === undefined ? [flag] : [flag, ...limitsOf(port)];
}

/** A setting that is empty or false asks for nothing. */
export const asksForSomething = (text: string): boolean => text !== "" && parseBool(text) !== false;

/**
 * Recognizes a rule that is misplaced, or written in another form, such as `ETCD_PEER_CA_FILE`.
 * @param name a variable without its prefix, or a key after its sections.
 * @returns the flag of the rule.
 */
export function findIntendedRule(name: string): ServeFlag | undefined {
  const lastPart = name.toLowerCase().replace(/^.*\.|[-_]/g, "");
  const [rule] = spellings.find(([, pattern]) => pattern.test(lastPart)) ?? [];
  const port = /peer/i.test(name) ? peerFlags : clientFlags;
  return rule && port[rule];
}

interface PortUse {
  readonly listensWithTls: boolean;
  /** Whether the member may call servers with TLS, to whose certificates the rules also apply. */
  readonly dialsWithTls?: boolean;
}

/**
 * etcd starts in spite of such a contradiction, and then serves everyone.
 * @throws {ConfigError} if the port would serve callers that one of its rules excludes.
 */
export function checkCertificateRules(
  settings: ServeSettings,
  port: PortFlags,
  { listensWithTls, dialsWithTls = false }: PortUse,
): void {
  const rule = rulesOf(port).find((it) => settings.isChanged(it) && !settings.given[it]?.isImplied);
  if (rule === undefined) return;
  const reject = (reason: string): never => {
    throw new ConfigError(`${settings.sourceOf(rule)} ${reason}`);
  };

  if (!listensWithTls && (rule === port.certAuth || !dialsWithTls)) {
    const until = dialsWithTls ? " until this port has TLS" : "";
    reject(
      `cannot be enforced without TLS: use https in --${port.listen}, or remove the setting${until}`,
    );
  }
  if (settings.bool(port.autoTls) && !settings.isSet(port.certFile)) {
    reject(
      `cannot be enforced with --${port.autoTls}, which asks callers for no certificate: use --${port.certFile} and its key, or remove the setting`,
    );
  }

  if (!limitsOf(port).some((flag) => settings.isChanged(flag))) {
    reject(
      `needs --${port.caFile} or allowed names: name the file of your CA, or the system's file to admit the certificates of all public CAs`,
    );
  }
}
