// Parses a command line by the rules of Go's package flag.
import { ConfigError } from "../../base/configError.ts";
import { nearestFlag, repeatedFlagWarning } from "./flag.ts";
import type { FlagName, ServerFlagTable } from "./serverFlag.ts";
import { parseBool } from "./serverValues.ts";

/**
 * Accepts `--name=value` and `--name value` with one or two dashes. A bool needs no value.
 *
 * @returns the values by flag name. An empty value does not replace another one.
 * @throws {ConfigError} with etcd's messages and exit codes.
 */
export function parseLine<Table extends ServerFlagTable>(
  args: readonly string[],
  flags: Table,
  warn: (message: string) => void,
): ReadonlyMap<FlagName<Table>, string> {
  const given = new Map<FlagName<Table>, string>();
  for (const [name, all] of valuesByFlag(args, flags)) {
    const values = all.filter((text) => text !== "");
    const separator = flags[name]?.separator;
    if (!separator && new Set(values).size > 1) warn(repeatedFlagWarning(name));
    if (values.length > 0 && all.at(-1) === "") warn(`the last --${name} is empty and ignored`);
    given.set(name, separator ? values.join(separator) : (values.at(-1) ?? ""));
  }
  return given;
}

function valuesByFlag<Table extends ServerFlagTable>(
  args: readonly string[],
  flags: Table,
): ReadonlyMap<FlagName<Table>, readonly string[]> {
  const given = new Map<FlagName<Table>, string[]>();
  for (let i = 0; i < args.length; i++) {
    const arg = args[i] ?? "";
    // Two dashes end the flags. No arguments may follow them.
    if (arg === "--" && i === args.length - 1) break;

    const [, name, value] = /^--?([^-=][^=]*)(?:=([\s\S]*))?$/.exec(arg) ?? [];
    if (name === undefined) throw notAFlag(arg, args[i - 1]);
    const key = resolveFlag(name, flags);
    if (key === undefined) throw unknown(name, flags);

    let text = value ?? "true";
    if (value === undefined && flags[key]?.kind !== "bool") {
      i++;
      text = requireArgument(name, args[i], flags);
    }
    given.getOrInsert(key, []).push(text);
  }
  return given;
}

/** @returns the key in the table for a name that the user wrote, without its dashes. */
export function resolveFlag<Table extends ServerFlagTable>(
  written: string,
  flags: Table,
): FlagName<Table> | undefined {
  if (Object.hasOwn(flags, written)) return written;
  const name = written.replace(/^experimental-/, "");
  return flags[name]?.experimental ? name : undefined;
}

/** Separates the operands of a command from its flags, between which they may stand. */
export function splitOperands(
  args: readonly string[],
  table: ServerFlagTable,
): { readonly operands: readonly string[]; readonly flags: readonly string[] } {
  const operands: string[] = [];
  const flags: string[] = [];
  let isValue = false;
  for (const arg of args) {
    const isFlag: boolean = !isValue && arg.startsWith("-");
    if (isFlag || isValue) flags.push(arg);
    else operands.push(arg);

    const key = resolveFlag(arg.replace(/^--?/, ""), table);
    isValue = isFlag && key !== undefined && table[key]?.kind !== "bool";
  }
  return { operands, flags };
}

/**
 * Refuses a value that looks like a flag: the real value was forgotten, or a variable in a script
 * is empty.
 */
function requireArgument(name: string, next: string | undefined, flags: ServerFlagTable): string {
  const [, other] = /^--?([^-=][^=]*)/.exec(next ?? "") ?? [];
  if (next === undefined) throw usageError(`flag needs an argument: --${name}`);
  if (other !== undefined && resolveFlag(other, flags) !== undefined) {
    throw usageError(`flag needs an argument: --${name}, which is followed by ${next}`);
  }
  return next;
}

function notAFlag(arg: string, before: string | undefined): ConfigError {
  if (/^--./.test(arg)) return usageError(`bad flag syntax: ${arg}`);
  const isValue = parseBool(arg) !== undefined && before?.startsWith("-") === true;
  const hint = isValue ? `; write ${before}=${arg}` : "";
  return new ConfigError(`'${arg}' is not a valid flag${hint}`);
}

const unknown = (name: string, flags: ServerFlagTable): ConfigError => {
  const near = nearestFlag(name.replace(/^experimental-/, ""), flags);
  const hint = near === undefined ? "" : `; did you mean --${near}?`;
  return usageError(`flag provided but not defined: --${name}${hint}`);
};

export const usageError = (message: string): ConfigError =>
  new ConfigError(message, { exitCode: 2 });
