// Flags of all commands, and the environment variables for them.
import { Failure } from "./failure.ts";
import { type FlagTable, type FlagValues, mistakeIn, valuesOf } from "./flags/clientSyntax.ts";
import { quoted } from "./goText.ts";

export const globalFlags = {
  "auth-jwt-token": { kind: "text", help: "token to send instead of a user and a password" },
  cacert: { kind: "text", help: "file with the authorities that servers are checked by" },
  cert: { kind: "text", help: "file with this client's certificate" },
  "command-timeout": { kind: "duration", fallback: "5s", help: "longest wait for an answer" },
  debug: { kind: "bool", help: "tell the settings that are used" },
  "dial-timeout": { kind: "duration", fallback: "2s", help: "longest wait for a user's token" },
  "discovery-srv": {
    kind: "text",
    short: "d",
    help: "domain whose SRV records name the endpoints",
  },
  "discovery-srv-name": { kind: "text", help: "suffix of the service in these records" },
  endpoints: {
    kind: "list",
    fallback: "127.0.0.1:2379",
    help: "members, with commas between them",
  },
  hex: { kind: "bool", help: "print keys and values as hexadecimal bytes" },
  "insecure-discovery": {
    kind: "bool",
    fallback: "true",
    help: "take SRV records without TLS, too",
  },
  "insecure-skip-tls-verify": {
    kind: "bool",
    help: "take any certificate of a server: for tests only",
  },
  "insecure-transport": {
    kind: "bool",
    fallback: "true",
    help: "no TLS where an endpoint does not say",
  },
  "keepalive-time": {
    kind: "duration",
    fallback: "2s",
    help: "silence after which a server is asked",
  },
  "keepalive-timeout": {
    kind: "duration",
    fallback: "6s",
    help: "silence after which it is given up",
  },
  key: { kind: "text", help: "file with the key of this client's certificate" },
  password: { kind: "text", help: "password of the user; --user has none then" },
  user: { kind: "text", help: "name, or name:password; without one it is asked for" },
  "write-out": {
    kind: "text",
    short: "w",
    fallback: "simple",
    help: "form of the output: fields, json, protobuf, simple or table",
  },
} as const satisfies FlagTable;

export type Globals = FlagValues<typeof globalFlags>;

/** For example, --write-out has the variable ETCDCTL_WRITE_OUT. */
export const variableOf = (flag: string): string =>
  `ETCDCTL_${flag.toUpperCase().replaceAll("-", "_")}`;

/**
 * @param isStrict whether a flag together with its variable is an error, as in etcdctl. Otherwise
 * the flag has priority.
 * @throws {Failure}
 */
export function globalsOf(
  said: ReadonlyMap<string, string>,
  environment: Readonly<Record<string, string | undefined>>,
  { isStrict }: { readonly isStrict: boolean },
): Globals {
  const all = new Map(said);
  for (const [name, flag] of Object.entries(globalFlags)) {
    const variable = variableOf(name);
    const text = environment[variable];
    if (!text) continue;
    if (said.has(name)) {
      if (!isStrict) continue;
      throw new Failure(
        `conflicting environment variable ${quoted(variable)} is shadowed by corresponding command-line flag (either unset environment variable or disable flag)`,
      );
    }
    const mistake = mistakeIn(flag, text);
    if (mistake === undefined) all.set(name, text);
    // etcdctl ignores an invalid variable.
    else if (!isStrict)
      throw new Failure(`invalid value ${quoted(text)} of ${variable}: ${mistake}`);
  }
  return valuesOf(globalFlags, all);
}
