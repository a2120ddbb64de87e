// etcd's --peer-… flags for TLS between members.

import { ConfigError } from "../../base/configError.ts";
import type { ServerUrl } from "../../commandLine/flags/urls.ts";
import { addressText } from "../../net/address.ts";
import type { MeshEndpoint } from "../../server/host/control.ts";
import type { ServeFlag, ServeSettings } from "../settings/settings.ts";
import { checkCertificateRules, peerFlags, rulesOf } from "./certificateRules.ts";
import { ownValidity, tlsLimits } from "./tlsLimits.ts";

/**
 * @returns undefined if no flag is set.
 * @throws {ConfigError} with etcd's messages.
 */
export function readPeerTls(
  settings: ServeSettings,
  listen: readonly ServerUrl[],
): MeshEndpoint["tls"] {
  const tls = readFlags(settings, listen);
  checkPeerRules(settings, { createsCluster: false });
  return tls;
}

/** @throws {ConfigError} if a rule for peer certificates would apply to no connection. */
export function checkPeerRules(
  settings: ServeSettings,
  { createsCluster }: { readonly createsCluster: boolean },
): void {
  // While a cluster moves to TLS, only its member list has the https URLs. A new one has no list.
  const hasCertificate = settings.firstSet("peer-cert-file", "peer-client-cert-file") !== undefined;
  checkCertificateRules(settings, peerFlags, {
    listensWithTls: settings.hasTlsUrl("listen-peer-urls"),
    dialsWithTls:
      (hasCertificate && !createsCluster) ||
      settings.hasTlsUrl("initial-cluster") ||
      settings.hasTlsUrl("initial-advertise-peer-urls"),
  });
}

function readFlags(settings: ServeSettings, listen: readonly ServerUrl[]): MeshEndpoint["tls"] {
  const limits = tlsLimits(settings);
  const pair = bothOrNone(settings, "peer-cert-file", "peer-key-file");
  const secure = listen.find(({ isTls }) => isTls);
  warnOfPlain(settings, listen);

  // As in etcd, configured files have priority over created certificates.
  if (pair.certFile === undefined && settings.bool("peer-auto-tls")) {
    return { auto: true, ...ownValidity(settings), ...limits };
  }
  if (pair.certFile === undefined && secure !== undefined) {
    throw new ConfigError(
      `cannot listen on TLS for ${addressText(secure.address)}: KeyFile and CertFile are not presented`,
    );
  }

  const client = bothOrNone(settings, "peer-client-cert-file", "peer-client-key-file");
  const found = {
    ...pair,
    clientCertFile: client.certFile,
    clientKeyFile: client.keyFile,
    trustedCaFile: settings.optional("peer-trusted-ca-file"),
    clientCertAuth: settings.bool("peer-client-cert-auth") || undefined,
    crlFile: settings.optional("peer-crl-file"),
    allowedCn: settings.names("peer-cert-allowed-cn"),
    allowedHostname: settings.names("peer-cert-allowed-hostname"),
  };
  if (found.allowedCn !== undefined && found.allowedHostname !== undefined) {
    throw new ConfigError(
      `AllowedCN and AllowedHostname are mutually exclusive (cn=${found.allowedCn}, hostname=${found.allowedHostname})`,
    );
  }

  const given = Object.entries(found).filter(([, value]) => value !== undefined);
  // A member that listens without TLS may still dial others with TLS, such as behind proxies.
  if (given.length === 0 && !settings.hasTlsUrl("initial-cluster")) return undefined;

  const skipAddressCheck = settings.bool("peer-skip-client-san-verification");
  return { ...Object.fromEntries(given), ...(skipAddressCheck && { skipAddressCheck }), ...limits };
}

/**
 * Warns about certificates for an address without TLS, as etcd does. This is not an error, since
 * they may be meant for outgoing calls.
 */
function warnOfPlain(settings: ServeSettings, listen: readonly ServerUrl[]): void {
  const tlsFlags = [peerFlags.certFile, ...rulesOf(peerFlags), peerFlags.autoTls];
  const flags = tlsFlags.filter((it) => settings.isChanged(it));
  if (flags.length === 0) return;

  const names = flags.map((flag) => `--${flag}`).join(", ");
  for (const { text } of listen.filter(({ isTls }) => !isTls)) {
    settings.warnings.push(`the scheme of peer URL ${text} is HTTP: it is served without ${names}`);
  }
}

function bothOrNone(settings: ServeSettings, ...flags: readonly [ServeFlag, ServeFlag]) {
  const [certFile, keyFile] = flags.map((flag) => settings.optional(flag));
  if ((certFile === undefined) !== (keyFile === undefined)) {
    throw new ConfigError(
      `KeyFile and CertFile must both be present[key: ${keyFile ?? ""}, cert: ${certFile ?? ""}]`,
    );
  }
  return { certFile, keyFile };
}
