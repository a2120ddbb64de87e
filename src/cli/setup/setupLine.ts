// Parses the command line of a setup command, whose operands may stand between its flags.
import { yearMs } from "../../server/tls/issue.ts";
import { resolveFlag, type ServerFlagTable } from "../flags/serverFlag.ts";
import { parseLine, usageError } from "../flags/serverSyntax.ts";
import { serverFlags } from "../serve/flags.ts";
import { flagOfVariable, readLine, Settings } from "../serve/settings.ts";
import { runsMember, type SetupName, setupCommands } from "./commandTable.ts";

export interface SetupLine {
  readonly operands: readonly string[];
  /** The flags on the line itself. */
  readonly given: ReadonlyMap<string, string>;
  /** The flags together with the server's ETCD_ variables. */
  readonly settings: Settings;
}

export function parseSetupLine(
  name: SetupName,
  args: readonly string[],
  environment: NodeJS.ProcessEnv,
): SetupLine {
  const table: ServerFlagTable = {
    ...(runsMember(name) && serverFlags),
    ...setupCommands[name].flags,
  };
  const operands: string[] = [];
  const flags: string[] = [];
  let isValue = false;
  for (const arg of args) {
    const isFlag: boolean = !isValue && arg.startsWith("-");
    (isFlag || isValue ? flags : operands).push(arg);
    const key = resolveFlag(arg.replace(/^--?/, ""), table);
    isValue = isFlag && key !== undefined && table[key]?.kind !== "bool";
  }
  const given = parseLine(flags, table);
  const settings = new Settings(table);
  for (const [source, text = ""] of Object.entries(environment)) {
    const flag = flagOfVariable(source);
    if (flag !== undefined) settings.set(flag, { text, source });
  }
  readLine(settings, given);
  return { operands, given, settings };
}

export function required(settings: Settings, flag: string): string {
  if (settings.isSet(flag)) return settings.text(flag);
  throw usageError(`--${flag} is required`);
}

export function lifetimeMs(settings: Settings, flag: string, secondsMin = 1): number {
  const ms = settings.durationMs(flag);
  if (ms >= 1000 * secondsMin && ms <= 100 * yearMs) return ms;
  throw settings.invalid(flag, `a duration from ${secondsMin}s to 876000h`);
}
