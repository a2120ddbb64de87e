// The flags that the commands with the server's syntax accept.

import type { ServerFlagTable } from "../flags/serverFlag.ts";
import type { CommandRow, CommandTable } from "./commandRow.ts";
import { serverCommands } from "./serverCommands.ts";
import { devFlags, serverFlags } from "./serverFlags.ts";

const baseTables = { server: serverFlags, dev: devFlags };

/** @param name a command, or a group. Each command of a group accepts the flags of the others. */
export function flagsOfCommand(name: string): ServerFlagTable {
  const table: CommandTable<CommandRow> = serverCommands;
  const flags: ServerFlagTable = {};
  for (const [other, row] of Object.entries(table)) {
    const isSelected = other === name || other.startsWith(`${name} `);
    if (!("flags" in row) || !isSelected) continue;

    if (row.baseFlags) Object.assign(flags, baseTables[row.baseFlags]);
    Object.assign(flags, row.flags);
  }
  return flags;
}
