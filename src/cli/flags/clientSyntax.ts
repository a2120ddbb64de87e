// Parses flags by etcdctl's rules: they may appear anywhere, and `--` ends them.

import { Failure } from "../../admin/failure.ts";
import { parseInt64, quoted } from "../../admin/text/goText.ts";
import { errorMessage } from "../../base/builtins.ts";
import { parseDuration } from "../../base/time/duration.ts";
import { type Flag, type FlagTable, repeatedFlagWarning } from "../../commandLine/flags/flag.ts";
import { parseCsvRecord } from "./csvRecord.ts";

export type { FlagTable };

interface Values {
  readonly bool: boolean;
  readonly text: string;
  /** The value is clamped to the safe integers. */
  readonly integer: number;
  /** The value is in milliseconds. */
  readonly duration: number;
  readonly list: readonly string[];
}

export type FlagValues<Table extends FlagTable> = {
  readonly [Name in keyof Table]: Values[Table[Name]["kind"]];
};

/** An invalid command line. The usage is printed with the error. */
export class UsageError extends Failure {}

export interface ParsedLine {
  /** Values by flag name, as written. */
  readonly given: ReadonlyMap<string, string>;
  readonly words: readonly string[];
  /** The arguments after `--`, which `words` also contains. */
  readonly afterDashes: readonly string[] | undefined;
  /** The flags whose earlier value a later one has replaced. */
  readonly repeated: ReadonlySet<string>;
}

/** @throws {UsageError} with etcdctl's messages. */
export function parseLine(
  args: readonly string[],
  table: FlagTable,
  { takesNegativeNumbers = false } = {},
): ParsedLine {
  const given = new Map<string, string>();
  const repeated = new Set<string>();
  const reading = { given, repeated, table };
  const words: string[] = [];

  const remaining = [...args];
  for (let arg = remaining.shift(); arg !== undefined; arg = remaining.shift()) {
    if (arg === "--") {
      return { given, repeated, words: [...words, ...remaining], afterDashes: remaining };
    }
    if (arg.startsWith("--")) readLong(arg, remaining, reading);
    else if (takesNegativeNumbers && /^-\d/.test(arg)) words.push(arg);
    else if (arg.startsWith("-") && arg !== "-") readShorts(arg, remaining, reading);
    else words.push(arg);
  }
  return { given, repeated, words, afterDashes: undefined };
}

export function warnOfRepeated({ repeated }: ParsedLine, warn: (line: string) => void): void {
  for (const name of repeated) warn(`Warning: ${repeatedFlagWarning(name)}`);
}

interface Reading {
  readonly given: Map<string, string>;
  readonly repeated: Set<string>;
  readonly table: FlagTable;
}

export class UnknownFlagError extends UsageError {
  /** The name without its dashes. */
  readonly flag: string;

  constructor(flag: string) {
    super(`unknown flag: --${flag}`);
    this.flag = flag;
  }
}

function readLong(arg: string, remaining: string[], reading: Reading): void {
  const [, name = "", value] = /^--([^=]*)(?:=(.*))?$/s.exec(arg) ?? [];
  if (name === "" || name.startsWith("-")) throw new UsageError(`bad flag syntax: ${arg}`);
  const flag = Object.hasOwn(reading.table, name) ? reading.table[name] : undefined;
  if (flag === undefined) throw new UnknownFlagError(name);

  const text = value ?? (flag.kind === "bool" ? "true" : remaining.shift());
  if (text === undefined) throw new UsageError(`flag needs an argument: --${name}`);
  setFlag(reading, name, flag, text);
}

/** Accepts `-i`, `-w json`, `-wjson`, `-w=json`, or several letters and a value for the last. */
function readShorts(arg: string, remaining: string[], reading: Reading): void {
  const { table } = reading;
  for (let letters = arg.slice(1); letters !== "";) {
    const letter = letters.charAt(0);
    const [name, flag] = Object.entries(table).find(([, { short }]) => short === letter) ?? [];
    if (name === undefined || flag === undefined) {
      throw new UsageError(`unknown shorthand flag: '${letter}' in -${letters}`);
    }

    const rest = letters.slice(1);
    if (flag.kind === "bool" && !rest.startsWith("=")) {
      setFlag(reading, name, flag, "true");
      letters = rest;
      continue;
    }

    const text = rest === "" ? remaining.shift() : rest.replace(/^=/, "");
    if (text === undefined) {
      throw new UsageError(`flag needs an argument: '${letter}' in -${letters}`);
    }
    setFlag(reading, name, flag, text);
    return;
  }
}

function setFlag({ given, repeated }: Reading, name: string, flag: Flag, text: string): void {
  const reason = findValueError(flag, text);
  if (reason !== undefined) {
    const shown = flag.short === undefined ? `--${name}` : `-${flag.short}, --${name}`;
    throw new UsageError(`invalid argument ${quoted(text)} for "${shown}" flag: ${reason}`);
  }

  const before = given.get(name);
  if (before !== undefined && flag.kind === "list") {
    given.set(name, joinLists(before, text));
  } else {
    if (before !== undefined && before !== text) repeated.add(name);
    given.set(name, text);
  }
}

function parseList(text: string): readonly string[] {
  const fields = parseCsvRecord(text);
  return typeof fields === "string" ? [] : fields;
}

const joinLists = (first: string, second: string): string =>
  [...parseList(first), ...parseList(second)]
    .map((item) => `"${item.replaceAll('"', '""')}"`)
    .join();

const switches: ReadonlyMap<string, boolean> = new Map([
  ...["1", "t", "T", "true", "TRUE", "True"].map((text) => [text, true] as const),
  ...["0", "f", "F", "false", "FALSE", "False"].map((text) => [text, false] as const),
]);

/** @returns Go's error message if the value is invalid. */
export function findValueError({ kind }: Flag, text: string): string | undefined {
  if (kind === "bool" && !switches.has(text)) {
    return `strconv.ParseBool: parsing ${quoted(text)}: invalid syntax`;
  }
  if (kind === "duration" && (parseDuration(text) === undefined || /^\s|\s$/.test(text))) {
    return /^[+-]?[\d.]+$/.test(text)
      ? `time: missing unit in duration ${quoted(text)}`
      : `time: invalid duration ${quoted(text)}`;
  }
  if (kind === "list") {
    const fields = parseCsvRecord(text);
    return typeof fields === "string" ? fields : undefined;
  }

  if (kind !== "integer") return undefined;
  try {
    parseInt64(text, 0);
    return undefined;
  } catch (error) {
    return errorMessage(error);
  }
}

/** @param given the texts of the flags, which must already be validated. */
export function parseFlagValues<Table extends FlagTable>(
  table: Table,
  given: ReadonlyMap<string, string>,
): FlagValues<Table> {
  const rows = Object.entries(table).map(([name, flag]) => [
    name,
    typedValue(flag, given.get(name)),
  ]);
  // The table determines the types of the values.
  return Object.fromEntries(rows) as FlagValues<Table>;
}

function typedValue(
  { kind, fallback = "" }: Flag,
  given: string | undefined,
): Values[Flag["kind"]] {
  const text = given ?? fallback;
  switch (kind) {
    case "bool":
      return switches.get(text) ?? false;
    case "integer": {
      const value = text === "" ? 0 : Number(parseInt64(text, 0));
      return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, value));
    }
    case "duration":
      return parseDuration(text) ?? 0;
    case "list":
      return parseList(text);
    case "text":
      return text;
  }
}
