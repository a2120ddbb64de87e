// Finds the settings of the server: on the command line, then in ETCD_… variables, then the
// defaults. As in etcd, a configuration file replaces all other sources. An empty value counts as
// missing.

import { parseDuration } from "../../base/duration.ts";
import { parseLine, usageError } from "../flags/serverSyntax.ts";
import { meansDefault, parseBool, parseInteger, partsOf } from "../flags/values.ts";
import { ConfigError } from "./configError.ts";
import { readConfigFile } from "./configFile.ts";
import { type EtcdFlag, etcdFlags, flagNamed } from "./etcdFlags.ts";
import { flagText } from "./flagGroups.ts";

export interface SettingSources {
  /** Arguments after the command. */
  readonly args: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** @throws if the file does not exist. */
  readonly readFile: (path: string) => Uint8Array;
  /** Whether the directory contains the data of a member. Default: never. */
  readonly isInUse?: (dataDir: string) => boolean;
}

interface Said {
  readonly text: string;
  /** The source for messages: "--name", "ETCD_NAME", "name in etcd.yml". */
  readonly place: string;
}

/** The values that the user has set, and warnings about them. */
export class Settings {
  readonly warnings: string[] = [];
  readonly #said = new Map<string, Said>();

  /** Whether the user has set a value, even if it is the default. */
  isSaid(name: string): boolean {
    return this.#said.has(name);
  }

  /** Whether the user has set a value other than the default, however it is written. */
  isChanged(name: string): boolean {
    const said = this.#said.get(name);
    return said !== undefined && !meansDefault(known(name), said.text);
  }

  text(name: string): string {
    return this.#said.get(name)?.text ?? known(name).fallback;
  }

  bool(name: string): boolean {
    const value = parseBool(this.text(name));
    if (value === undefined) throw this.refusal(name, "true or false");
    return value;
  }

  integer(name: string, { min, max }: { readonly min: number; readonly max: number }): number {
    const value = parseInteger(this.text(name));
    if (value === undefined) throw this.refusal(name, "a whole number");
    if (value < min || value > max) {
      throw this.refusal(name, `a whole number from ${min} to ${max}`);
    }
    return value;
  }

  /** For settings whose value 0 means the default, as in etcd. */
  integerOrDefault(name: string, max: number): number {
    return this.integer(name, { min: 0, max }) || Number(known(name).fallback);
  }

  durationMs(name: string): number {
    const value = parseDuration(this.text(name));
    if (value === undefined) throw this.refusal(name, "a duration such as 500ms, 10s or 1h30m");
    return value;
  }

  /** Values separated by commas, without empty and repeated ones. */
  list(name: string): readonly string[] {
    return partsOf(this.text(name));
  }

  /** The source of the setting, for messages. */
  placeOf(name: string): string {
    return this.#said.get(name)?.place ?? `--${name}`;
  }

  /** @param wanted description of a valid value, without a full stop. */
  refusal(name: string, wanted: string): ConfigError {
    const place = this.placeOf(name);
    const isFlag = place.startsWith("--");
    return new ConfigError(
      `invalid value "${this.text(name)}" for ${isFlag ? "flag " : ""}${place}: it must be ${wanted}`,
      { exitCode: isFlag ? 2 : 1 },
    );
  }

  /**
   * Sets a value. An empty one is ignored, since charts and compose files may pass variables
   * without a value.
   */
  say(name: string, said: Said): void {
    if (said.text !== "") this.#said.set(name, said);
  }

  /**
   * Checks all values. Refuses invalid ones and flags that are not supported, and warns about flags
   * that have no meaning here.
   */
  judge(): void {
    for (const { name, kind, use } of etcdFlags) {
      if (!this.isChanged(name)) continue;
      if (kind === "bool") this.bool(name);
      if (kind === "int") this.integer(name, anyInteger);
      if (kind === "duration") this.durationMs(name);
      const place = this.placeOf(name);
      if (use === "missing") {
        const why = replacements[name] ?? "is not built yet: Quorlet would not do what it asks for";
        throw new ConfigError(`${place} ${why}`);
      }
      if (use === "moot") this.warnings.push(`${place} is passed over: ${flagText(name)}`);
    }
  }
}

/** Explains what to use instead of flags that etcd itself has removed. */
const replacements: Readonly<Record<string, string>> = {
  discovery:
    "asks for the discovery of version 2, which is gone: use --discovery-token and --discovery-endpoints",
};

/** Range of Go's integers, signed or unsigned. */
const anyInteger = { min: -(2 ** 63), max: 2 ** 64 };

/** @throws {ConfigError} for an unknown flag or an unreadable file. */
export function gatherSettings({ args, environment, readFile }: SettingSources): Settings {
  const settings = new Settings();
  const line = parseLine(args);
  const variables = variablesOf(environment);
  const path = line.get("config-file") || environment.ETCD_CONFIG_FILE || "";
  if (path !== "") {
    settings.say("config-file", { text: path, place: "--config-file" });
    readFileAt(settings, path, readFile);
    warnOfOthers(settings, line, variables);
  } else {
    readEnvironment(settings, variables, line);
    readLine(settings, line);
  }
  settings.judge();
  return settings;
}

function readFileAt(settings: Settings, path: string, readFile: SettingSources["readFile"]): void {
  const { said, warnings } = readConfigFile(path, readFile);
  for (const { flag, key, text } of said) {
    settings.say(flag, { text, place: `${key} in ${path}` });
  }
  settings.warnings.push(...warnings);
}

/**
 * Warns that other sources are ignored if there is a configuration file, even for settings that it
 * does not contain. etcd does the same.
 */
function warnOfOthers(
  settings: Settings,
  line: ReadonlyMap<string, string>,
  variables: readonly Variable[],
): void {
  const others = [
    ...[...line.keys()].map((name) => ({ name, text: `--${name}` })),
    ...variables.flatMap(({ name, flag }) => (flag ? [{ name: flag.name, text: name }] : [])),
  ].filter(({ name }) => name !== "config-file");
  if (others.length > 0) {
    const texts = others.map(({ text }) => text).join(", ");
    settings.warnings.push(`with a configuration file, these are ignored: ${texts}`);
  }
}

function readLine(settings: Settings, line: ReadonlyMap<string, string>): void {
  for (const [name, text] of line) {
    // The default is a cluster of one member. Members whose list was lost would each create their
    // own cluster.
    if (text === "" && name === "initial-cluster") {
      throw usageError('invalid value "" for flag --initial-cluster: it must be name=URL,name=URL');
    }
    // etcd refuses this. Here the user gets a warning, since a variable in a script may be empty.
    if (text === "" && known(name).kind !== "text") {
      settings.warnings.push(`--${name} is empty and ignored`);
    }
    settings.say(name, { text, place: `--${name}` });
  }
}

interface Variable {
  readonly name: string;
  readonly text: string;
  /** undefined if etcd has no such setting. */
  readonly flag: EtcdFlag | undefined;
}

/** Variables that start with ETCD_ and have a value. */
function variablesOf(environment: SettingSources["environment"]): readonly Variable[] {
  return Object.entries(environment).flatMap(([name, text = ""]) =>
    variablePattern.test(name) && text !== "" ? [{ name, text, flag: flagOfVariable(name) }] : [],
  );
}

const variablePattern = /^ETCD_[A-Z0-9_]+$/;

/** @returns undefined for a variable that is not a setting of the server, such as ETCD_PORT. */
export function flagOfVariable(name: string): EtcdFlag | undefined {
  if (!variablePattern.test(name)) return undefined;
  return flagNamed(name.slice("ETCD_".length).toLowerCase().replaceAll("_", "-"));
}

function readEnvironment(
  settings: Settings,
  variables: readonly Variable[],
  line: ReadonlyMap<string, string>,
): void {
  const others: string[] = [];
  for (const { name, text, flag } of variables) {
    if (flag === undefined) others.push(name);
    else if ((line.get(flag.name) ?? "") !== "") {
      settings.warnings.push(`--${flag.name} shadows the variable ${name}`);
    } else settings.say(flag.name, { text, place: name });
  }
  // Kubernetes sets such variables for a service named etcd, and images for their version.
  if (others.length > 0) {
    settings.warnings.push(`not settings of etcd, and ignored: ${others.join(", ")}`);
  }
}

function known(name: string): EtcdFlag {
  const flag = flagNamed(name);
  if (flag === undefined) throw new RangeError(`${name} is no flag`);
  return flag;
}
