// The names of all flags in the server's syntax, so that the type check finds a misspelled one.
import type { gatewayFlags } from "../catalog/gatewayFlags.ts";
import type { devFlags, fileOnlySettings, serverFlagGroups } from "../catalog/serverFlags.ts";
import type { setupCommands } from "../catalog/setupCommands.ts";
import type { ServerFlagTable } from "./serverFlag.ts";

type ValueOf<T> = T[keyof T];
type KeyOfAny<Table> = Table extends unknown ? keyof Table : never;

/** Add each new table of flags here. */
export type FlagName = KeyOfAny<
  | ValueOf<typeof serverFlagGroups>
  | typeof fileOnlySettings
  | typeof devFlags
  | typeof gatewayFlags
  | ValueOf<typeof setupCommands>["flags"]
>;

/** Like `Object.entries`, for a table whose keys are all flags. */
export const flagEntries = <Value>(
  table: Readonly<Record<string, Value>>,
): readonly (readonly [FlagName, Value])[] => Object.entries(table) as [FlagName, Value][];

export const flagNames = (table: object): readonly FlagName[] => Object.keys(table) as FlagName[];

/** @returns the key in the table for a name that the user wrote, without its dashes. */
export function resolveFlag(written: string, flags: ServerFlagTable): FlagName | undefined {
  if (Object.hasOwn(flags, written)) return written as FlagName;
  const name = written.replace(/^experimental-/, "");
  return flags[name]?.experimental ? (name as FlagName) : undefined;
}
