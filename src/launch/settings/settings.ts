// The values of a command's flags, with their sources. An empty value counts as missing.

import { errorMessage } from "../../base/builtins.ts";
import { ConfigError } from "../../base/configError.ts";
import type { fileFlags } from "../../commandLine/catalog/serverFlags.ts";
import type {
  FlagName,
  NameOf,
  ServerFlag,
  ServerFlagTable,
} from "../../commandLine/flags/serverFlag.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { meansDefault, splitCommaList, valueKinds } from "../../commandLine/flags/serverValues.ts";
import { type ProxyRules, parseProxyOption } from "../../net/proxyRules.ts";
import { yearMs } from "../../pki/issue.ts";

interface Setting {
  readonly text: string;
  /** The source for messages: "--name", "ETCD_NAME", "name in etcd.yml". */
  readonly source: string;
  /** The exact items, if a configuration file has listed them. */
  readonly items?: readonly string[] | undefined;
  /** Whether `init` or `join` has chosen the value, and not the user. */
  readonly isImplied?: boolean;
}

/** The settings of `serve`, and the name of one. */
export type ServeSettings = Settings<typeof fileFlags>;
export type ServeFlag<Row = unknown> = NameOf<typeof fileFlags, Row>;

type Values = { bool: boolean; integer: number; duration: number };

/** Range of Go's integers, signed or unsigned. */
const anyInteger = [-(2 ** 63), 2 ** 64] as const;

/**
 * A frozen record. Only names of the table can be read, and only as the kind of their row. An
 * invalid value throws when it is read, so the reader determines the order of the errors.
 */
export class Settings<Table extends ServerFlagTable> {
  readonly table: Table;
  readonly given: Readonly<Record<string, Setting>>;
  /** The records that `with` derives share this list. */
  readonly warnings: string[];

  constructor(table: Table, given: Record<string, Setting> = {}, warnings: string[] = []) {
    this.table = table;
    this.given = Object.freeze(given);
    this.warnings = warnings;
    Object.freeze(this);
  }

  /** An empty value is ignored, since charts and compose files may pass variables without one. */
  with(name: FlagName<Table>, text: string, details: Partial<Setting> = {}): Settings<Table> {
    const setting = Object.freeze({ text, source: this.sourceOf(name), ...details });
    const given = { ...this.given, [name]: setting };
    if (text !== "") return new Settings(this.table, given, this.warnings);

    if (this.table[name]?.isAllowList && setting.items?.length !== 0) {
      this.warnings.push(`${setting.source} is empty, so it does not restrict certificates`);
    }
    return this;
  }

  /** Adds the flags of a parsed line. */
  withLine(line: Iterable<readonly [FlagName<Table>, string]>): Settings<Table> {
    let settings: Settings<Table> = this;
    for (const [name, text] of line) {
      // The default is a cluster of one member. Members whose list was lost would each create their
      // own cluster.
      if (text === "" && name === "initial-cluster") {
        throw usageError(
          'invalid value "" for flag --initial-cluster: it must be name=URL,name=URL',
        );
      }
      // etcd refuses this. Here the user gets a warning, since a variable in a script may be empty.
      if (text === "" && this.#row(name).kind in valueKinds) {
        this.warnings.push(`--${name} is empty and ignored`);
      }
      settings = settings.with(name, text, { source: `--${name}` });
    }
    return settings;
  }

  /** Whether the user has set a value, even if it is the default. */
  isSet(name: FlagName<Table>): boolean {
    return name in this.given;
  }

  firstSet<Name extends FlagName<Table>>(...names: readonly Name[]): Name | undefined {
    return names.find((name) => this.isSet(name));
  }

  /** Whether the user has set a value other than the default, however it is written. */
  isChanged(name: FlagName<Table>): boolean {
    return this.isSet(name) && !meansDefault(this.#row(name), this.text(name));
  }

  text(name: FlagName<Table>): string {
    return this.optional(name) ?? this.#row(name).fallback;
  }

  optional(name: FlagName<Table>): string | undefined {
    return this.given[name]?.text;
  }

  required(name: FlagName<Table>): string {
    if (this.isSet(name)) return this.text(name);
    throw usageError(`--${name} is required`);
  }

  bool(name: NameOf<Table, { kind: "bool" }>): boolean {
    return this.#parse(name, "bool");
  }

  integer(name: NameOf<Table, { kind: "integer" }>, range?: ServerFlag["range"]): number {
    return this.#integer(name, range);
  }

  /** An integer without a default is a text in its table. */
  optionalInteger(
    name: NameOf<Table, { kind: "text" }>,
    range?: ServerFlag["range"],
  ): number | undefined {
    return this.isSet(name) ? this.#integer(name, range) : undefined;
  }

  /** Reads a setting whose value 0 means the default, as in etcd. */
  integerOrDefault(name: NameOf<Table, { kind: "integer" }>): number {
    return this.integer(name) || Number(this.#row(name).fallback);
  }

  choice<Name extends NameOf<Table, { choices: unknown }>>(
    name: Name,
    text = this.text(name),
  ): NonNullable<Table[Name]["choices"]>[number] {
    const { choices = [] } = this.#row(name);
    if (choices.includes(text)) return text;
    const wanted = choices.length > 2 ? `one of ${choices.join(", ")}` : choices.join(" or ");
    throw this.invalid(name, wanted);
  }

  durationMs(name: NameOf<Table, { kind: "duration" }>): number {
    return this.#parse(name, "duration");
  }

  lifetimeMs(name: NameOf<Table, { kind: "duration" }>, secondsMin = 1): number {
    const ms = this.durationMs(name);
    if (ms >= 1000 * secondsMin && ms <= 100 * yearMs) return ms;
    throw this.invalid(name, `a duration from ${secondsMin}s to 876000h`);
  }

  /** Values separated by commas, without empty and repeated ones. */
  list(name: NameOf<Table, { kind: "list" }>): readonly string[] {
    return splitCommaList(this.text(name));
  }

  hasTlsUrl(name: NameOf<Table, { kind: "list" }>): boolean {
    return /\b(https|wss|unixs):/i.test(this.text(name));
  }

  /** Allowed names. Those that a configuration file lists are exact, and may contain commas. */
  names(name: NameOf<Table, { kind: "list" }>): string | readonly string[] | undefined {
    return this.given[name]?.items ?? this.optional(name);
  }

  proxy(name: FlagName<Table>, environment: NodeJS.ProcessEnv): ProxyRules | undefined {
    try {
      return parseProxyOption(this.text(name), this.sourceOf(name), environment);
    } catch (error) {
      throw usageError(errorMessage(error));
    }
  }

  /** The source of the setting, for messages. */
  sourceOf(name: FlagName<Table>): string {
    return this.given[name]?.source ?? `--${name}`;
  }

  /** Whether the value is not from a variable or a file. */
  isFromFlag(name: FlagName<Table>): boolean {
    return this.sourceOf(name) === `--${name}`;
  }

  /** @param wanted description of a valid value, without a full stop. */
  invalid(name: FlagName<Table>, wanted: string): ConfigError {
    const source = this.sourceOf(name);
    const isFlag = this.isFromFlag(name);
    return new ConfigError(
      `invalid value "${this.text(name)}" for ${isFlag ? "flag " : ""}${source}: it must be ${wanted}`,
      { exitCode: isFlag ? 2 : 1 },
    );
  }

  /**
   * Checks all values. Refuses invalid ones and flags that are not supported, and warns about flags
   * that have no meaning here.
   */
  validate(): void {
    for (const [name, { kind, status, help }] of Object.entries(this.table)) {
      if (!this.isChanged(name)) continue;
      if (kind === "integer") this.#integer(name, anyInteger);
      if (kind === "bool" || kind === "duration") this.#parse(name, kind);

      const source = this.sourceOf(name);
      if (status === "unsupported") throw new ConfigError(`${source} is not supported: ${help}`);
      if (status === "ignored") this.warnings.push(`${source} is ignored: ${help}`);
    }
  }

  #row(name: FlagName<Table>): ServerFlag {
    return this.table[name] as ServerFlag;
  }

  #integer(name: FlagName<Table>, [min, max] = this.#row(name).range ?? anyInteger): number {
    const value = this.#parse(name, "integer");
    if (value >= min && value <= max) return value;
    throw this.invalid(name, `a whole number from ${min} to ${max}`);
  }

  #parse<Kind extends keyof Values>(name: FlagName<Table>, kind: Kind): Values[Kind] {
    const value = valueKinds[kind].parse(this.text(name));
    if (value === undefined) throw this.invalid(name, valueKinds[kind].wanted);
    return value as Values[Kind];
  }
}
