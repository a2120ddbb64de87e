// Connects with the settings that etcdctl reads from its environment variables.
import { overlay } from "../base/withDefaults.ts";
import type { Client } from "./client.ts";
import { type ConnectOptions, connect } from "./connect.ts";
import type { Credentials } from "./connection/channel.ts";
import type { TlsFileOptions } from "./connection/tlsOptions.ts";

type Variables = Readonly<Record<string, string | undefined>>;

/**
 * Like `connect`, with `ETCDCTL_ENDPOINTS`, `ETCDCTL_CACERT`, `ETCDCTL_CERT`, `ETCDCTL_KEY`,
 * `ETCDCTL_USER` and `ETCDCTL_PASSWORD`, as `quorlet credentials` and `quorlet dev` print them.
 * `ETCDCTL_HTTP_PROXY` sets `httpProxy`. Only the endpoints are required. Without a user, the
 * client certificate identifies the user. The client uses renewed files without a restart. The
 * options take precedence over the variables.
 * @param env replaces `process.env`.
 * @throws {TypeError} if a required variable is missing; an Error if a file cannot be read.
 */
export function connectFromEnv(options: ConnectOptions = {}, env: Variables = process.env): Client {
  if (!env.ETCDCTL_ENDPOINTS) throw new TypeError("ETCDCTL_ENDPOINTS must be set");

  const tls = overlay(readTlsVariables(env), options.tls);
  const credentials = options.user === undefined ? parseCredentials(env, options.password) : {};
  const fromVariables = { httpProxy: env.ETCDCTL_HTTP_PROXY || undefined, ...credentials };
  return connect(env.ETCDCTL_ENDPOINTS, {
    ...overlay(fromVariables, options),
    ...(Object.keys(tls).length > 0 && { tls }),
  });
}

function readTlsVariables(env: Variables): TlsFileOptions {
  if (!env.ETCDCTL_CERT !== !env.ETCDCTL_KEY) {
    throw new TypeError("ETCDCTL_CERT and ETCDCTL_KEY must be set together");
  }

  const requireReadablePath = (name: string): string => {
    const { accessSync, constants, statSync } = process.getBuiltinModule("node:fs");
    const path = env[name] ?? "";
    try {
      accessSync(path, constants.R_OK);
      if (statSync(path).isDirectory()) throw new Error(`${path} is a directory`);
      return path;
    } catch (cause) {
      throw new Error(`${name} must be the path of a readable file: ${cause}`, { cause });
    }
  };

  return {
    ...(env.ETCDCTL_CACERT && { caFile: requireReadablePath("ETCDCTL_CACERT") }),
    ...(env.ETCDCTL_CERT && {
      certFile: requireReadablePath("ETCDCTL_CERT"),
      keyFile: requireReadablePath("ETCDCTL_KEY"),
    }),
  };
}

function parseCredentials(env: Variables, given: string | undefined): Credentials | undefined {
  const { ETCDCTL_USER: user, ETCDCTL_PASSWORD: password } = env;
  if (!user) return undefined;
  if (password) return { user, password };

  const colon = user.indexOf(":");
  if (colon !== -1) return { user: user.slice(0, colon), password: user.slice(colon + 1) };
  if (given !== undefined) return { user, password: given };
  throw new TypeError("ETCDCTL_USER must be NAME:PASSWORD unless ETCDCTL_PASSWORD is set");
}
