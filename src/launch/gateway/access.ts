// Reads the flags with which `gateway start --follow` connects to the members as a client.

import { Certificates } from "../../admin/connection/certificates.ts";
import { readTlsFiles, type TlsFlags, withIssuers } from "../../cli/connection/tlsFiles.ts";
import type { Credentials } from "../../client/connection/channel.ts";
import type { TlsOptions } from "../../client/connection/tlsOptions.ts";
import { directoryFlags } from "../../client/credentialDirectory.ts";
import type { gatewayFlags } from "../../commandLine/catalog/gatewayFlags.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import type { Access } from "../../gateway/follow/memberSession.ts";
import type { Settings } from "../settings/settings.ts";

export type GatewaySettings = Settings<typeof gatewayFlags>;

/**
 * No file is read yet, because the gateway must also forward if it cannot read them.
 * @throws {ConfigError}
 */
export function readAccess(settings: GatewaySettings, environment: NodeJS.ProcessEnv): Access {
  const flags = readTlsFlags(settings);
  const read = async (): Promise<TlsOptions> =>
    await withIssuers((await readTlsFiles(flags)) ?? {}, environment);

  // A file may be a pipe, so all connections share the first reading that succeeds.
  let certificates: Promise<Certificates> | undefined;
  const loadTls = async (): Promise<TlsOptions> => {
    certificates ??= read().then((tls) => new Certificates(tls, read));
    try {
      return await (await certificates).current();
    } catch (error) {
      certificates = undefined;
      throw error;
    }
  };

  const credentials = readCredentials(settings, environment);
  return { loadTls, credentials, token: settings.text("auth-jwt-token") };
}

function readTlsFlags(settings: GatewaySettings): TlsFlags {
  const flags = {
    cacert: settings.text("cacert") || settings.text("trusted-ca-file"),
    cert: settings.text("cert"),
    key: settings.text("key"),
    "insecure-skip-tls-verify": settings.bool("insecure-skip-tls-verify"),
    "insecure-transport": settings.bool("insecure-transport"),
  };
  if ((flags.cert === "") !== (flags.key === "")) {
    throw usageError("--cert and --key must be used together");
  }
  if (!settings.isSet("credentials")) return flags;

  const other = settings.firstSet("cacert", "cert");
  if (other !== undefined) throw usageError(`--${other} cannot be used with --credentials`);
  const { cacert, cert, key } = directoryFlags(settings.text("credentials"), "");
  return { ...flags, cacert, cert, key };
}

/** A service has no terminal for a prompt, and its command line is public. */
function readCredentials(
  settings: GatewaySettings,
  environment: NodeJS.ProcessEnv,
): Credentials | undefined {
  const user = settings.text("user");
  const password = settings.text("password");
  if (user === "" && password !== "") throw usageError("--password requires --user");
  if (user === "") return undefined;
  if (password !== "") return { user, password };

  const at = user.indexOf(":");
  if (at === 0) throw usageError("--user must begin with a name");
  if (at !== -1) return { user: user.slice(0, at), password: user.slice(at + 1) };
  if (environment.ETCDCTL_PASSWORD) return { user, password: environment.ETCDCTL_PASSWORD };
  throw usageError("--user requires a password: NAME:PASSWORD, --password or ETCDCTL_PASSWORD");
}
