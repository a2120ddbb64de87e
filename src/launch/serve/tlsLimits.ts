// TLS versions and cipher suites, which apply to clients and peers.

import { isRangeError } from "../../base/builtins.ts";
import { ConfigError } from "../../base/configError.ts";
import { opensslCiphers, type TlsLimits, type TlsVersion } from "../../server/tls/cipherSuites.ts";
import type { ServeFlag, ServeSettings } from "../settings/settings.ts";

const versions: ReadonlyMap<string, TlsVersion> = new Map([
  ["TLS1.2", "TLSv1.2"],
  ["TLS1.3", "TLSv1.3"],
]);

/**
 * Checks the flags even if no address uses TLS, as in etcd.
 * @throws {ConfigError} with etcd's messages.
 */
export function tlsLimits(settings: ServeSettings): TlsLimits {
  const minVersion = readVersion(settings, "tls-min-version");
  const maxVersion = readVersion(settings, "tls-max-version");
  const cipherSuites = settings.list("cipher-suites");

  if (minVersion !== undefined && maxVersion !== undefined && minVersion > maxVersion) {
    const min = settings.text("tls-min-version");
    const max = settings.text("tls-max-version");
    throw new ConfigError(
      `--tls-min-version and --tls-max-version: min version (${min}) is greater than max version (${max})`,
    );
  }
  if (minVersion === "TLSv1.3" && cipherSuites.length > 0) {
    throw new ConfigError(
      "--cipher-suites: cipher suites cannot be configured when only TLS1.3 is enabled",
    );
  }
  checkCiphers(cipherSuites);

  return {
    ...(cipherSuites.length > 0 && { cipherSuites }),
    // TLS 1.2 is the minimum anyway.
    ...(minVersion === "TLSv1.3" && { minVersion }),
    ...(maxVersion && { maxVersion }),
  };
}

function checkCiphers(names: readonly string[]): void {
  try {
    opensslCiphers(names);
  } catch (error) {
    if (!isRangeError(error)) throw error;
    throw new ConfigError(`--cipher-suites: ${error.message}`);
  }
}

function readVersion(settings: ServeSettings, flag: ServeFlag): TlsVersion | undefined {
  const text = settings.text(flag);
  if (text === "") return undefined;

  const version = versions.get(text);
  if (version === undefined) {
    throw new ConfigError(
      `--${flag}: unexpected TLS version "${text}" (must be one of: TLS1.2, TLS1.3)`,
    );
  }
  return version;
}

/** Validity of certificates that a member creates. */
export function ownValidity(settings: ServeSettings): { readonly validYears?: number } {
  const flag = "self-signed-cert-validity";
  if (!settings.isChanged(flag)) return {};
  return { validYears: settings.integer(flag) };
}
