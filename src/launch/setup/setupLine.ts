// Parses the command line of a setup command, whose operands may stand between its flags.

import { flagsOfCommand } from "../../commandLine/catalog/commandFlags.ts";
import { recoveryVariables } from "../../commandLine/catalog/recoveryFlags.ts";
import type { serverFlags } from "../../commandLine/catalog/serverFlags.ts";
import type { SetupName, setupCommands } from "../../commandLine/catalog/setupCommands.ts";
import type { FlagName, Merged, ServerFlagTable } from "../../commandLine/flags/serverFlag.ts";
import { parseLine, splitOperands } from "../../commandLine/flags/serverSyntax.ts";
import { printWarning } from "../output/print.ts";
import { flagOfVariable } from "../serve/sources.ts";
import { Settings } from "../settings/settings.ts";

export type FirstWord<Name> = Name extends `${infer Word} ${string}` ? Word : Name;
export type SetupWord = FirstWord<SetupName>;

/** Each command of a group accepts the flags of the others, as in `flagsOfCommand`. */
type Rows<Word extends string> = (typeof setupCommands)[SetupName & (Word | `${Word} ${string}`)];
type ServerFlags<Row> = Row extends { baseFlags: "server" } ? typeof serverFlags : unknown;

interface Line<Word, Own, Base> {
  /** The first word of the command. A second one is an operand. */
  readonly word: Word;
  readonly operands: readonly string[];
  /** The flags on the line itself. */
  readonly given: ReadonlyMap<FlagName<Own & Base>, string>;
  /** The flags, except those of a recovery, together with the server's ETCD_ variables. */
  readonly settings: Settings<
    Extract<Omit<Own, keyof typeof recoveryVariables> & Base, ServerFlagTable>
  >;
}

export type SetupLine<Word extends SetupWord = "init" | "join"> = Word extends unknown
  ? Line<Word, Merged<Rows<Word>["flags"]>, ServerFlags<Rows<Word>>>
  : never;

export function parseSetupLine<Word extends SetupWord>(
  word: Word,
  args: readonly string[],
  environment: NodeJS.ProcessEnv,
): SetupLine<Word> {
  const table = flagsOfCommand(word);
  const { operands, flags } = splitOperands(args, table);
  const given = parseLine(flags, table, printWarning);

  let settings = new Settings(table);
  for (const [source, text = ""] of Object.entries(environment)) {
    const flag = flagOfVariable(source);
    if (flag !== undefined && !given.get(flag)) settings = settings.with(flag, text, { source });
  }

  // A recovery has settings of its own, in which --key-file is the key of the backup.
  const recovers = word === "init" || word === "autojoin";
  settings = settings.withLine(
    [...given].filter(([flag]) => !(recovers && flag in recoveryVariables)),
  );
  return { word, operands, given, settings } as unknown as SetupLine<Word>;
}
