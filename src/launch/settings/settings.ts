// The values of a command's flags, with their sources. An empty value counts as missing.

import { ConfigError } from "../../base/configError.ts";
import { parseDuration } from "../../base/time/duration.ts";
import type { Overrides } from "../../base/withDefaults.ts";
import type { FlagChoices } from "../../commandLine/catalog/serverFlags.ts";
import { type FlagName, flagEntries } from "../../commandLine/flags/flagName.ts";
import type { ServerFlag, ServerFlagTable } from "../../commandLine/flags/serverFlag.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import {
  meansDefault,
  parseBool,
  parseInteger,
  splitCommaList,
} from "../../commandLine/flags/serverValues.ts";
import type { ServerSettings } from "../../server/settings.ts";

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
