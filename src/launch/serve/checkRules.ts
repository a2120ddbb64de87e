// Checks that a port can enforce its rules for certificates. etcd starts in spite of such a
// contradiction, and then serves everyone.

import { ConfigError } from "../../base/configError.ts";
import type { Settings } from "../settings/settings.ts";
import { limitsOf, type PortFlags, rulesOf } from "./certificateRules.ts";

interface PortUse {
  readonly listensWithTls: boolean;
  /** Whether the member may call servers with TLS, to whose certificates the rules also apply. */
  readonly dialsWithTls?: boolean;
}

/** @throws {ConfigError} if the port would serve callers that one of its rules excludes. */
export function checkCertificateRules(
  settings: Settings,
  port: PortFlags,
  { listensWithTls, dialsWithTls = false }: PortUse,
): void {
  const rule = rulesOf(port).find((flag) => settings.isRequested(flag));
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
