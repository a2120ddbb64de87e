// Flags of all commands, and the environment variables for them.

import { badArguments, Failure } from "../admin/failure.ts";
import { quoted } from "../admin/text/goText.ts";
import { errorMessage } from "../base/builtins.ts";
import { type ProxyRules, parseProxyOption } from "../net/proxyRules.ts";
import {
  type FlagTable,
  type FlagValues,
  findValueError,
  parseFlagValues,
} from "./flags/clientSyntax.ts";
import { formats } from "./output/report.ts";

export const globalFlags = {
  endpoints: { kind: "list", fallback: "127.0.0.1:2379", help: "comma-separated member addresses" },
  "write-out": {
    kind: "text",
    short: "w",
    fallback: "simple",
    choices: formats,
    help: "output format",
  },
  hex: { kind: "bool", help: "print keys and values in hexadecimal" },
  debug: { kind: "bool", help: "print the effective settings" },
  user: { kind: "text", help: "NAME or NAME:PASSWORD; prompts if no password is given" },
  password: { kind: "text", help: "password; --user must then contain only the name" },
  "auth-jwt-token": { kind: "text", help: "JWT to use instead of a user name and password" },
  cacert: { kind: "text", help: "CA file for verifying server certificates" },
  cert: { kind: "text", help: "client certificate file" },
  key: { kind: "text", help: "private key file for --cert" },
  "insecure-skip-tls-verify": { kind: "bool", help: "do not verify server certificates" },
  "insecure-transport": { kind: "bool", fallback: "true", help: "allow connections without TLS" },
  "http-proxy": { kind: "text", help: "URL of an outgoing proxy, or env to use HTTPS_PROXY" },
  "command-timeout": { kind: "duration", fallback: "5s", help: "request timeout" },
  "dial-timeout": { kind: "duration", fallback: "2s", help: "timeout for connecting and login" },
  "keepalive-time": { kind: "duration", fallback: "2s", help: "idle time before a ping is sent" },
  "keepalive-timeout": { kind: "duration", fallback: "6s", help: "timeout for a ping response" },
  "max-request-bytes": { kind: "integer", help: "maximum request size; 0 for no limit" },
  "max-recv-bytes": { kind: "integer", help: "maximum response size; 0 for no limit" },
  "discovery-srv": { kind: "text", short: "d", help: "domain whose SRV records list endpoints" },
  "discovery-srv-name": { kind: "text", help: "suffix of the service name in the SRV records" },
  "insecure-discovery": { kind: "bool", fallback: "true", help: "accept non-TLS SRV endpoints" },
} as const satisfies FlagTable;

export const helpFlag = {
  help: { kind: "bool", short: "h", help: "this text" },
} as const satisfies FlagTable;

export const credentialsFlag = {
  credentials: { kind: "text", help: "connect with a directory from quorlet credentials" },
} as const satisfies FlagTable;

/** This flag has no environment variable. */
const dataDirFlag = {
  "data-dir": { kind: "text", help: "connect as root with the keys of this host's member" },
} as const satisfies FlagTable;

const lockTimeoutFlag = {
  timeout: {
    kind: "duration",
    fallback: "10s",
    help: "has no effect: no command waits for a lock",
  },
} as const satisfies FlagTable;

/** Adds the tool's flags that etcdctl lacks. A command's own --data-dir has priority. */
export function addClientFlags(tool: string, own: FlagTable): FlagTable {
  if (tool === "etcdutl") return { ...own, ...lockTimeoutFlag };
  if (tool !== "quorlet") return own;
  if ("data-dir" in own) return { ...own, ...credentialsFlag };
  return { ...own, ...credentialsFlag, ...dataDirFlag };
}

export type Globals = FlagValues<typeof globalFlags>;

/** For example, --write-out has the variable ETCDCTL_WRITE_OUT. */
export const toEtcdctlVariable = (flag: string): string =>
  `ETCDCTL_${flag.toUpperCase().replaceAll("-", "_")}`;

/**
 * @param isStrict whether a flag together with its variable is an error, as in etcdctl. Otherwise
 * the flag has priority.
 * @throws {Failure}
 */
export function parseGlobals(
  given: ReadonlyMap<string, string>,
  environment: NodeJS.ProcessEnv,
  { isStrict }: { readonly isStrict: boolean },
): Globals {
  const all = new Map(given);
  for (const [name, flag] of Object.entries(globalFlags)) {
    const variable = toEtcdctlVariable(name);
    const text = environment[variable];
    if (!text) continue;

    if (given.has(name)) {
      if (!isStrict) continue;
      throw new Failure(
        `conflicting environment variable ${quoted(variable)} is shadowed by corresponding command-line flag (either unset environment variable or disable flag)`,
      );
    }

    const problem = findValueError(flag, text);
    if (problem === undefined) {
      all.set(name, text);
    } else if (!isStrict) {
      // etcdctl ignores an invalid variable.
      throw new Failure(`invalid value ${quoted(text)} of ${variable}: ${problem}`);
    }
  }

  return parseFlagValues(globalFlags, all);
}

/** @throws {Failure} */
export function parseProxyFlag(
  text: string,
  environment: NodeJS.ProcessEnv,
): ProxyRules | undefined {
  try {
    return parseProxyOption(text, "--http-proxy", environment);
  } catch (error) {
    throw badArguments(errorMessage(error));
  }
}
