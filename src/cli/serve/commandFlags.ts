// The flags that the commands with the server's syntax accept.

import { serverCommands } from "../catalog/serverCommands.ts";
import type { CommandRow, CommandTable } from "../command.ts";
import type { ServerFlagTable } from "../flags/serverFlag.ts";
import { devFlags, serverFlags } from "./flags.ts";

const baseTables = { server: serverFlags, dev: devFlags };

/** @param name a command, or a group. Each command of a group accepts the flags of the others. */
export function flagsOfCommand(name: string): ServerFlagTable {
  const table: CommandTable<CommandRow> = serverCommands;
  const tables = Object.entries(table).flatMap(([other, row]) =>
    row.syntax === "server" && `${other} `.startsWith(`${name} `)
      ? [row.baseFlags && baseTables[row.baseFlags], row.flags]
      : [],
  );
  return Object.assign({}, ...tables);
}
