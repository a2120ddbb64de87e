// The settings that restrict the certificates of callers, and their spellings.

import type { FlagName } from "../../commandLine/flags/flagName.ts";
import { parseBool } from "../../commandLine/flags/serverValues.ts";

/** The flags of one port. */
export type PortFlags = Readonly<Record<keyof typeof clientFlags, FlagName>>;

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

export const peerFlags: PortFlags = {
  listen: "listen-peer-urls",
  certFile: "peer-cert-file",
  autoTls: "peer-auto-tls",
  certAuth: "peer-client-cert-auth",
  caFile: "peer-trusted-ca-file",
  crlFile: "peer-crl-file",
  allowedHostname: "peer-cert-allowed-hostname",
  allowedCn: "peer-cert-allowed-cn",
};

/** Each rule, with the end of the names under which etcd's releases and their users write it. */
const spellings = [
  ["certAuth", /clientcertauth$/],
  ["caFile", /^(client|peer)?(trusted)?cafile$/],
  ["crlFile", /crlfile$/],
  ["allowedHostname", /allowedhostnames?$/],
  ["allowedCn", /allowedcns?$/],
] as const;

export const rulesOf = (port: PortFlags): readonly FlagName[] =>
  spellings.map(([rule]) => port[rule]);

/** The rules that make a port require a certificate, and limit which ones it admits. */
export const limitsOf = (port: PortFlags): readonly FlagName[] => [
  port.caFile,
  port.allowedHostname,
  port.allowedCn,
];

/** Returns the flags of which each puts a rule in force. */
export function listEnforcers(flag: FlagName): readonly FlagName[] {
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
export function findIntendedRule(name: string): FlagName | undefined {
  const lastPart = name.toLowerCase().replace(/^.*\.|[-_]/g, "");
  const [rule] = spellings.find(([, pattern]) => pattern.test(lastPart)) ?? [];
  const port = /peer/i.test(name) ? peerFlags : clientFlags;
  return rule && port[rule];
}
