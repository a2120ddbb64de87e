// Combines the settings in a directory of `init` or `join` with those of the current start, and
// rejects any that would weaken mutual TLS or change the member's identity.
import { existsSync, realpathSync } from "node:fs";
import path from "node:path";
import { ConfigError } from "../../base/configError.ts";
import { StartError } from "../../base/startError.ts";
import { fileFlags, serverFlagGroups, serverFlags } from "../../commandLine/catalog/serverFlags.ts";
import { flagNames } from "../../commandLine/flags/serverFlag.ts";
import { parseBool, splitCommaList } from "../../commandLine/flags/serverValues.ts";
import { parseServerUrl } from "../../commandLine/flags/urls.ts";
import type { LocalMember } from "../../setup/localMember.ts";
import type { ServeFlag, ServeSettings } from "../settings/settings.ts";

/** `--listen-metrics-urls` is absent: those listeners serve no keys. */
const clientUrlFlags = [
  "listen-client-urls",
  "listen-client-http-urls",
  "advertise-client-urls",
] as const;
const urlFlags = [...clientUrlFlags, "listen-peer-urls", "initial-advertise-peer-urls"] as const;

/** Once stored, these change only with another `init` or `join`. */
const isProtected = (flag: ServeFlag): boolean =>
  flag === "name" || flag === "initial-advertise-peer-urls" || flag in serverFlagGroups.TLS;

type Values = Readonly<Partial<Record<ServeFlag, string>>>;
const entriesOf = (values: Values) => Object.entries(values) as [ServeFlag, string][];

const defaults = {
  // Behind NAT, a member connects from an address that it does not know.
  "peer-skip-client-san-verification": "true",
  // High enough for concurrent joins and read replicas.
  "max-learners": "16",
} satisfies Values;

const tlsFlags = ({ pki }: LocalMember): Values => ({
  "cert-file": pki.file("server.pem"),
  "key-file": pki.file("server.pem"),
  "trusted-ca-file": pki.file("client-ca.crt"),
  "client-cert-auth": "true",
  "auto-tls": "false",
  "peer-cert-file": pki.file("peer.pem"),
  "peer-key-file": pki.file("peer.pem"),
  "peer-client-cert-file": pki.file("peer.pem"),
  "peer-client-key-file": pki.file("peer.pem"),
  "peer-trusted-ca-file": pki.file("peer-ca.crt"),
  "peer-client-cert-auth": "true",
  "peer-auto-tls": "false",
});

/** @throws {ConfigError} with the source of the rejected setting. */
export function withStoredSettings(
  current: ServeSettings,
  stored: Values,
  local: LocalMember,
): ServeSettings {
  let settings = current;
  const file = local.pki.file("member.json");
  const reject = (flag: ServeFlag, reason: string, value = settings.text(flag)): never => {
    throw new ConfigError(`invalid value "${value}" for ${settings.sourceOf(flag)}: ${reason}`);
  };
  const requirement = `the member in ${local.dataDir} requires mutual TLS`;

  for (const [flag, text] of entriesOf(tlsFlags(local))) {
    if (contradicts(settings, flag, text)) {
      reject(flag, `${requirement} with its own certificates; remove this setting`);
    }
    const isImplied = !settings.isSet(flag);
    settings = settings.with(flag, text, { source: `${flag} in ${file}`, isImplied });
  }

  const given = flagNames(stored).filter((flag) => settings.isSet(flag));
  for (const [flag, text] of entriesOf({ ...defaults, ...stored })) {
    // A setting of a later release may be a restriction.
    if (!(flag in serverFlags)) throw new StartError(`${file} has the unknown setting ${flag}`);
    if (settings.isSet(flag)) continue;
    settings = settings.with(flag, text, { source: `${flag} in ${file}` });
  }

  for (const flag of urlFlags) {
    // Only `init` and `join` can add a client URL without TLS.
    const allowed = clientUrlFlags.some((one) => one === flag)
      ? splitCommaList(stored[flag] ?? "")
      : [];
    for (const url of settings.list(flag).filter((one) => !parseServerUrl(flag, one).isTls)) {
      if (!allowed.includes(url)) {
        reject(flag, `${requirement}, so the URL must start with https://`, url);
      }
      const effect = flag.startsWith("listen") ? "need no certificate" : "are not encrypted";
      settings.warnings.push(
        `--${flag} has ${url}, which does not use TLS: connections to it ${effect}; to remove it, repeat init or join without it`,
      );
    }
  }

  for (const flag of given.filter(isProtected)) {
    if (!contradicts(settings, flag, stored[flag] ?? "")) continue;
    reject(
      flag,
      `the member in ${local.dataDir} was set up with "${stored[flag]}", which only init or join can change; remove this setting`,
    );
  }
  return settings;
}

function contradicts(settings: ServeSettings, flag: ServeFlag, text: string): boolean {
  if (!settings.isSet(flag)) return false;
  const { kind, isPath } = fileFlags[flag];
  if (kind === "bool") return parseBool(settings.text(flag)) !== parseBool(text);
  if (isPath) return realPath(settings.text(flag)) !== realPath(text);
  return settings.text(flag) !== text;
}

const realPath = (file: string): string =>
  existsSync(file) ? realpathSync(file) : path.resolve(file);
