// Parses the command line of a setup command, whose operands may stand between its flags.

import { flagsOfCommand } from "../../commandLine/catalog/commandFlags.ts";
import type { FlagName } from "../../commandLine/flags/flagName.ts";
import { parseLine, splitOperands, usageError } from "../../commandLine/flags/serverSyntax.ts";
import { yearMs } from "../../pki/issue.ts";
import { printWarning } from "../output/print.ts";
import { flagOfVariable } from "../serve/sources.ts";
import { readLine, Settings } from "../settings/settings.ts";

export interface SetupLine {
  readonly operands: readonly string[];
  /** The flags on the line itself. */
  readonly given: ReadonlyMap<FlagName, string>;
  /** The flags together with the server's ETCD_ variables. */
  readonly settings: Settings;
}

/** @param word the first word of the command. A second one is returned as an operand. */
export function parseSetupLine(
  word: string,
  args: readonly string[],
  environment: NodeJS.ProcessEnv,
): SetupLine {
  const table = flagsOfCommand(word);
  const { operands, flags } = splitOperands(args, table);
  const given = parseLine(flags, table, printWarning);

  const settings = new Settings(table);
  for (const [source, text = ""] of Object.entries(environment)) {
    const flag = flagOfVariable(source);
    if (flag !== undefined) settings.set(flag, { text, source });
  }
  readLine(settings, given);
  return { operands, given, settings };
}

export function required(settings: Settings, flag: FlagName): string {
  if (settings.isSet(flag)) return settings.text(flag);
  throw usageError(`--${flag} is required`);
}

export function lifetimeMs(settings: Settings, flag: FlagName, secondsMin = 1): number {
  const ms = settings.durationMs(flag);
  if (ms >= 1000 * secondsMin && ms <= 100 * yearMs) return ms;
  throw settings.invalid(flag, `a duration from ${secondsMin}s to 876000h`);
}
