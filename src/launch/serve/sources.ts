// Finds the settings of the server: on the command line, then in ETCD_… variables, then the
// defaults. As in etcd, a configuration file replaces all other sources. An empty value counts as
// missing.

import { readFileSync } from "node:fs";
import { ConfigError } from "../../base/configError.ts";
import { fileFlags, serverFlags } from "../../commandLine/catalog/serverFlags.ts";
import { parseLine, resolveFlag } from "../../commandLine/flags/serverSyntax.ts";
import { meansDefault } from "../../commandLine/flags/serverValues.ts";
import { type ServeFlag, type ServeSettings, Settings } from "../settings/settings.ts";
import {
  asksForSomething,
  clientFlags,
  findIntendedRule,
  listEnforcers,
  peerFlags,
  rulesOf,
} from "./certificateRules.ts";
import { type FileSettings, fileKeyOf, readConfigFile } from "./configFile.ts";

export interface SettingSources {
  /** Arguments after the command. */
  readonly args: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
  /** @throws if the file does not exist. */
  readonly readFile?: (path: string) => Uint8Array;
}

/** @throws {ConfigError} for an unknown flag, an unreadable file or an ignored restriction. */
export function gatherSettings({ args, ...sources }: SettingSources): ServeSettings {
  const warnings: string[] = [];
  const line = parseLine(args, serverFlags, (warning) => warnings.push(warning));
  return mergeSettings(line, sources, warnings);
}

export function mergeSettings(
  line: ReadonlyMap<ServeFlag, string>,
  { environment, readFile = readFileSync }: Omit<SettingSources, "args">,
  warnings: string[] = [],
): ServeSettings {
  const variables = findEtcdVariables(environment);
  const path = line.get("config-file") || environment.ETCD_CONFIG_FILE || "";

  let settings = new Settings(fileFlags, {}, warnings);
  if (path !== "") {
    settings = withFile(settings, path, readConfigFile(path, readFile));
    checkOtherSources(settings, line, variables);
  } else {
    settings = withVariables(settings, variables, line).withLine(line);
  }

  settings.validate();
  checkUnknownVariables(settings, variables);
  return settings;
}

/** @throws {ConfigError} for a variable that restricts access in other servers, but not here. */
function checkUnknownVariables(settings: ServeSettings, variables: readonly Variable[]): void {
  for (const { name, text, flag } of variables) {
    if (/^ETCD_ROOT_PASSWORD(_FILE)?$/.test(name)) {
      throw new ConfigError(
        `${name} does not enable authentication, unlike in Bitnami's image: remove it, and run "etcdctl user add root" and "etcdctl auth enable"`,
      );
    }
    if (flag === undefined && asksForSomething(text)) {
      requireRule(settings, name, findIntendedRule(name.slice("ETCD_".length)));
    }
  }
}

/** @param source is written like the rule `flag`, which it may have failed to set. */
function requireRule(settings: ServeSettings, source: string, flag: ServeFlag | undefined): void {
  if (flag !== undefined && !isInForce(settings, flag)) rejectIgnoredRule(settings, source, flag);
}

function isInForce(settings: ServeSettings, flag: ServeFlag): boolean {
  // Without TLS on the peer port, the other rules apply only to the servers that the member calls.
  const isPlainPeerAuth = flag === peerFlags.certAuth && !settings.hasTlsUrl(peerFlags.listen);
  const enforcers = isPlainPeerAuth ? [flag] : listEnforcers(flag);
  return enforcers.some((one) => settings.isChanged(one));
}

function rejectIgnoredRule(settings: ServeSettings, source: string, flag: ServeFlag): never {
  const isFlag = flag in serverFlags && !settings.isSet("config-file");
  const setting = isFlag ? `--${flag}` : `${fileKeyOf(flag)} in the configuration file`;
  throw new ConfigError(
    `${source} asks for a restriction, but has no effect: set ${setting} instead, or remove it`,
  );
}

/** Whether the settings enforce what a rule with this value asks for. */
function enforces(settings: ServeSettings, flag: ServeFlag, text: string): boolean {
  const definition = fileFlags[flag];
  if (definition.kind === "bool") return isInForce(settings, flag);
  return meansDefault({ ...definition, fallback: settings.text(flag) }, text);
}

function withFile(defaults: ServeSettings, path: string, file: FileSettings): ServeSettings {
  const { given, writtenKeys, misspeltRules, warnings } = file;
  let settings = defaults.with("config-file", path);
  for (const { flag, key, text, items } of given) {
    settings = settings.with(flag, text, { items, source: `${key} in ${path}` });
  }

  for (const { flag, key, text } of misspeltRules) {
    // A second CA file could only admit more callers, unlike a second CRL.
    const isCaFile = flag === clientFlags.caFile || flag === peerFlags.caFile;
    const isEnforced = isCaFile ? isInForce(settings, flag) : enforces(settings, flag, text);
    if (!isEnforced) rejectIgnoredRule(settings, `${key} in ${path}`, flag);
  }
  for (const key of writtenKeys) requireRule(settings, `${key} in ${path}`, findIntendedRule(key));
  settings.warnings.push(...warnings);
  return settings;
}

const restrictions: readonly ServeFlag[] = [
  ...rulesOf(clientFlags),
  ...rulesOf(peerFlags),
  "host-whitelist",
];

/**
 * As in etcd, a configuration file replaces the other sources, even for settings that it does not
 * contain.
 * @throws {ConfigError} if that would drop a restriction.
 */
function checkOtherSources(
  settings: ServeSettings,
  line: ReadonlyMap<ServeFlag, string>,
  variables: readonly Variable[],
): void {
  const flags = [...line].map(([flag, text]) => ({ name: `--${flag}`, text, flag }));
  const ignored: string[] = [];
  for (const { name, text, flag } of [...flags, ...variables]) {
    if (flag === undefined || flag === "config-file") continue;
    ignored.push(name);
    if (!restrictions.includes(flag) || text === "") continue;

    if (!enforces(settings, flag, text) && !meansDefault(fileFlags[flag], text)) {
      throw new ConfigError(
        `${name} restricts access, but is ignored beside --config-file: move it into the file as ${fileKeyOf(flag)}, or remove it`,
      );
    }
  }

  if (ignored.length > 0) {
    settings.warnings.push(`with a configuration file, these are ignored: ${ignored.join(", ")}`);
  }
}

interface Variable {
  readonly name: string;
  readonly text: string;
  /** The flag that the variable sets, or undefined if etcd has no such setting. */
  readonly flag: ServeFlag | undefined;
}

/** Variables that start with ETCD_ and have a value, or whose lack of one causes a warning. */
function findEtcdVariables(environment: NodeJS.ProcessEnv): readonly Variable[] {
  return Object.entries(environment).flatMap(([name, text = ""]) =>
    variablePattern.test(name) && (text !== "" || name.includes("_CERT_ALLOWED_"))
      ? [{ name, text, flag: flagOfVariable(name) }]
      : [],
  );
}

const variablePattern = /^ETCD_[A-Z0-9_]+$/;

/** @returns undefined for a variable that is not a setting of the server, such as ETCD_PORT. */
export function flagOfVariable(name: string): ServeFlag | undefined {
  if (!variablePattern.test(name)) return undefined;
  return resolveFlag(name.slice("ETCD_".length).toLowerCase().replaceAll("_", "-"), serverFlags);
}

function withVariables(
  defaults: ServeSettings,
  variables: readonly Variable[],
  line: ReadonlyMap<ServeFlag, string>,
): ServeSettings {
  let settings = defaults;
  const others: string[] = [];
  for (const { name, text, flag } of variables) {
    if (flag === undefined) {
      others.push(name);
    } else if ((line.get(flag) ?? "") !== "") {
      settings.warnings.push(`--${flag} shadows the variable ${name}`);
    } else {
      settings = settings.with(flag, text, { source: name });
    }
  }

  // Kubernetes sets such variables for a service named etcd, and images for their version.
  if (others.length > 0) {
    settings.warnings.push(`ignoring unrecognized environment variables: ${others.join(", ")}`);
  }
  return settings;
}
