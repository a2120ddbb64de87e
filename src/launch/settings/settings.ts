// Finds the settings of the server: on the command line, then in ETCD_… variables, then the
// defaults. As in etcd, a configuration file replaces all other sources. An empty value counts as
// missing.

import { ConfigError } from "../../base/configError.ts";
import { parseDuration } from "../../base/time/duration.ts";
import type { Overrides } from "../../base/withDefaults.ts";
import { type FlagChoices, fileFlags, serverFlags } from "../../commandLine/catalog/serverFlags.ts";
import { type FlagName, flagEntries, resolveFlag } from "../../commandLine/flags/flagName.ts";
import type { ServerFlag, ServerFlagTable } from "../../commandLine/flags/serverFlag.ts";
import { parseLine, usageError } from "../../commandLine/flags/serverSyntax.ts";
import {
  meansDefault,
  parseBool,
  parseInteger,
  splitCommaList,
} from "../../commandLine/flags/serverValues.ts";
import type { ServerSettings } from "../../server/settings.ts";
import {
  asksForSomething,
  clientFlags,
  findIntendedRule,
  listEnforcers,
  peerFlags,
  rulesOf,
} from "../serve/certificateRules.ts";
import { fileKeyOf, readConfigFile } from "../serve/configFile.ts";

export interface SettingSources {
  /** Arguments after the command. */
  readonly args: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
  /** @throws if the file does not exist. */
  readonly readFile: (path: string) => Uint8Array;
  /** Whether the directory contains the data of a member. By default, none does. */
  readonly isInUse?: (dataDir: string) => boolean;
}

interface Setting {
  readonly text: string;
  /** The source for messages: "--name", "ETCD_NAME", "name in etcd.yml". */
  readonly source: string;
  /** The exact items, if a configuration file has listed them. */
  readonly items?: readonly string[] | undefined;
  /** Whether `init` or `join` has chosen the value, and not the user. */
  readonly isImplied?: boolean;
}

/** The values that the user has set, and warnings about them. */
export class Settings {
  readonly warnings: string[] = [];
  /** Whether the directory of `init` or `join` has added its settings. */
  isEnrolled = false;
  readonly #given = new Map<FlagName, Setting>();
  readonly #flags: ServerFlagTable;

  constructor(flags: ServerFlagTable) {
    this.#flags = flags;
  }

  flag(name: FlagName): ServerFlag {
    const flag = this.#flags[name];
    if (flag === undefined) throw new RangeError(`flag --${name} is not defined`);
    return flag;
  }

  /** Whether the user has set a value, even if it is the default. */
  isSet(name: FlagName): boolean {
    return this.#given.has(name);
  }

  /** Whether the user has set a value other than the default, however it is written. */
  isChanged(name: FlagName): boolean {
    const given = this.#given.get(name);
    return given !== undefined && !meansDefault(this.flag(name), given.text);
  }

  /** Like `isChanged`, but false for a value that `init` or `join` has chosen. */
  isRequested(name: FlagName): boolean {
    return this.isChanged(name) && !this.#given.get(name)?.isImplied;
  }

  text(name: FlagName): string {
    return this.#given.get(name)?.text ?? this.flag(name).fallback;
  }

  bool(name: FlagName): boolean {
    const value = parseBool(this.text(name));
    if (value === undefined) throw this.invalid(name, "true or false");
    return value;
  }

  integer(name: FlagName, [min, max] = this.flag(name).range ?? anyInteger): number {
    const value = parseInteger(this.text(name));
    if (value === undefined) throw this.invalid(name, "a whole number");
    if (value < min || value > max) {
      throw this.invalid(name, `a whole number from ${min} to ${max}`);
    }
    return value;
  }

  /** Reads a setting whose value 0 means the default, as in etcd. */
  integerOrDefault(name: FlagName): number {
    return this.integer(name) || Number(this.flag(name).fallback);
  }

  choice<Name extends keyof FlagChoices>(name: Name, text = this.text(name)): FlagChoices[Name] {
    const { choices = [] } = this.flag(name);
    if (choices.includes(text)) return text as FlagChoices[Name];
    throw this.invalid(
      name,
      choices.length > 2 ? `one of ${choices.join(", ")}` : choices.join(" or "),
    );
  }

  durationMs(name: FlagName): number {
    const value = parseDuration(this.text(name));
    if (value === undefined) throw this.invalid(name, "a duration such as 500ms, 10s or 1h30m");
    return value;
  }

  /** The server settings of the flags that declare one in their table. */
  declared(): readonly Overrides<ServerSettings>[] {
    return flagEntries(this.#flags).flatMap(([name, { kind, sets }]) => {
      if (sets === undefined) return [];
      const read = (): boolean | number => {
        if (kind === "bool") return this.bool(name);
        return kind === "duration" ? this.durationMs(name) : this.integer(name);
      };
      // `setting` has matched the type of the value to the kind of the flag.
      return [sets(read() as never)];
    });
  }

  /** Values separated by commas, without empty and repeated ones. */
  list(name: FlagName): readonly string[] {
    return splitCommaList(this.text(name));
  }

  hasTlsUrl(name: FlagName): boolean {
    return /\b(https|wss|unixs):/i.test(this.text(name));
  }

  /** Allowed names. Those that a configuration file lists are exact, and may contain commas. */
  names(name: FlagName): string | readonly string[] | undefined {
    const given = this.#given.get(name);
    return given?.items ?? given?.text;
  }

  /** The source of the setting, for messages. */
  sourceOf(name: FlagName): string {
    return this.#given.get(name)?.source ?? `--${name}`;
  }

  /** Whether the value is not from a variable or a file. */
  isFromFlag(name: FlagName): boolean {
    return this.sourceOf(name) === `--${name}`;
  }

  /** @param wanted description of a valid value, without a full stop. */
  invalid(name: FlagName, wanted: string): ConfigError {
    const source = this.sourceOf(name);
    const isFlag = this.isFromFlag(name);
    return new ConfigError(
      `invalid value "${this.text(name)}" for ${isFlag ? "flag " : ""}${source}: it must be ${wanted}`,
      { exitCode: isFlag ? 2 : 1 },
    );
  }

  /**
   * Sets a value. An empty one is ignored, since charts and compose files may pass variables
   * without a value.
   */
  set(name: FlagName, given: Setting): void {
    if (given.text !== "") {
      this.#given.set(name, given);
    } else if (this.#flags[name]?.isAllowList && given.items?.length !== 0) {
      this.warnings.push(`${given.source} is empty, so it does not restrict certificates`);
    }
  }

  /**
   * Checks all values. Refuses invalid ones and flags that are not supported, and warns about flags
   * that have no meaning here.
   */
  validate(): void {
    for (const [name, { kind, status, help }] of flagEntries(this.#flags)) {
      if (!this.isChanged(name)) continue;

      if (kind === "bool") this.bool(name);
      if (kind === "integer") this.integer(name, anyInteger);
      if (kind === "duration") this.durationMs(name);

      const source = this.sourceOf(name);
      if (status === "unsupported") throw new ConfigError(`${source} is not supported: ${help}`);
      if (status === "ignored") this.warnings.push(`${source} is ignored: ${help}`);
    }
  }
}

/** Range of Go's integers, signed or unsigned. */
const anyInteger = [-(2 ** 63), 2 ** 64] as const;

/** @throws {ConfigError} for an unknown flag, an unreadable file or an ignored restriction. */
export function gatherSettings({ args, environment, readFile }: SettingSources): Settings {
  const settings = new Settings(fileFlags);
  const line = parseLine(args, serverFlags, (warning) => settings.warnings.push(warning));
  const variables = findEtcdVariables(environment);

  const path = line.get("config-file") || environment.ETCD_CONFIG_FILE || "";
  if (path !== "") {
    settings.set("config-file", { text: path, source: "--config-file" });
    readFileAt(settings, path, readFile);
    checkOtherSources(settings, line, variables);
  } else {
    readEnvironment(settings, variables, line);
    readLine(settings, line);
  }

  settings.validate();
  checkUnknownVariables(settings, variables);
  return settings;
}

/** @throws {ConfigError} for a variable that restricts access in other servers, but not here. */
function checkUnknownVariables(settings: Settings, variables: readonly Variable[]): void {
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
function requireRule(settings: Settings, source: string, flag: FlagName | undefined): void {
  if (flag !== undefined && !isInForce(settings, flag)) rejectIgnoredRule(settings, source, flag);
}

function isInForce(settings: Settings, flag: FlagName): boolean {
  // Without TLS on the peer port, the other rules apply only to the servers that the member calls.
  const isPlainPeerAuth = flag === peerFlags.certAuth && !settings.hasTlsUrl(peerFlags.listen);
  const enforcers = isPlainPeerAuth ? [flag] : listEnforcers(flag);
  return enforcers.some((one) => settings.isChanged(one));
}

function rejectIgnoredRule(settings: Settings, source: string, flag: FlagName): never {
  const isFlag = flag in serverFlags && !settings.isSet("config-file");
  const setting = isFlag ? `--${flag}` : `${fileKeyOf(flag)} in the configuration file`;
  throw new ConfigError(
    `${source} asks for a restriction, but has no effect: set ${setting} instead, or remove it`,
  );
}

/** Whether the settings enforce what a rule with this value asks for. */
function enforces(settings: Settings, flag: FlagName, text: string): boolean {
  const definition = settings.flag(flag);
  if (definition.kind === "bool") return isInForce(settings, flag);
  return meansDefault({ ...definition, fallback: settings.text(flag) }, text);
}

function readFileAt(settings: Settings, path: string, readFile: SettingSources["readFile"]): void {
  const { given, writtenKeys, misspeltRules, warnings } = readConfigFile(path, readFile);
  for (const { flag, key, text, items } of given) {
    settings.set(flag, { text, items, source: `${key} in ${path}` });
  }

  for (const { flag, key, text } of misspeltRules) {
    // A second CA file could only admit more callers, unlike a second CRL.
    const isCaFile = flag === clientFlags.caFile || flag === peerFlags.caFile;
    const isEnforced = isCaFile ? isInForce(settings, flag) : enforces(settings, flag, text);
    if (!isEnforced) rejectIgnoredRule(settings, `${key} in ${path}`, flag);
  }
  for (const key of writtenKeys) requireRule(settings, `${key} in ${path}`, findIntendedRule(key));
  settings.warnings.push(...warnings);
}

const restrictions: readonly FlagName[] = [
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
  settings: Settings,
  line: ReadonlyMap<FlagName, string>,
  variables: readonly Variable[],
): void {
  const flags = [...line].map(([flag, text]) => ({ name: `--${flag}`, text, flag }));
  const ignored: string[] = [];
  for (const { name, text, flag } of [...flags, ...variables]) {
    if (flag === undefined || flag === "config-file") continue;
    ignored.push(name);
    if (!restrictions.includes(flag) || text === "") continue;

    if (!enforces(settings, flag, text) && !meansDefault(settings.flag(flag), text)) {
      throw new ConfigError(
        `${name} restricts access, but is ignored beside --config-file: move it into the file as ${fileKeyOf(flag)}, or remove it`,
      );
    }
  }

  if (ignored.length > 0) {
    settings.warnings.push(`with a configuration file, these are ignored: ${ignored.join(", ")}`);
  }
}

export function readLine(settings: Settings, line: ReadonlyMap<FlagName, string>): void {
  for (const [name, text] of line) {
    // The default is a cluster of one member. Members whose list was lost would each create their
    // own cluster.
    if (text === "" && name === "initial-cluster") {
      throw usageError('invalid value "" for flag --initial-cluster: it must be name=URL,name=URL');
    }
    // etcd refuses this. Here the user gets a warning, since a variable in a script may be empty.
    if (text === "" && !["text", "list"].includes(settings.flag(name).kind)) {
      settings.warnings.push(`--${name} is empty and ignored`);
    }
    settings.set(name, { text, source: `--${name}` });
  }
}

interface Variable {
  readonly name: string;
  readonly text: string;
  /** The flag that the variable sets, or undefined if etcd has no such setting. */
  readonly flag: FlagName | undefined;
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
export function flagOfVariable(name: string): FlagName | undefined {
  if (!variablePattern.test(name)) return undefined;
  return resolveFlag(name.slice("ETCD_".length).toLowerCase().replaceAll("_", "-"), serverFlags);
}

function readEnvironment(
  settings: Settings,
  variables: readonly Variable[],
  line: ReadonlyMap<FlagName, string>,
): void {
  const others: string[] = [];
  for (const { name, text, flag } of variables) {
    if (flag === undefined) {
      others.push(name);
    } else if ((line.get(flag) ?? "") !== "") {
      settings.warnings.push(`--${flag} shadows the variable ${name}`);
    } else {
      settings.set(flag, { text, source: name });
    }
  }

  // Kubernetes sets such variables for a service named etcd, and images for their version.
  if (others.length > 0) {
    settings.warnings.push(`ignoring unrecognized environment variables: ${others.join(", ")}`);
  }
}
