// The tree of all commands, from which help, suggestions and completion derive. A row's name is its
// path in the tree, such as "lease grant".

import type { CommandRow, CommandTable } from "../../commandLine/catalog/commandRow.ts";
import { serverCommands } from "../../commandLine/catalog/serverCommands.ts";
import { type Tool, toolAliases } from "../../commandLine/clientLine.ts";
import type { ClientRow } from "../command.ts";
import { backupCommands } from "./backupCommands.ts";
import { commands } from "./commandTable.ts";
import { offlineCommands } from "./offlineCommands.ts";

/** The commands that `run` executes. etcdctl 3.5 also has the commands for snapshot files. */
export function commandsOf(tool: Tool): CommandTable<ClientRow> {
  if (tool === "etcdutl") return offlineCommands;
  if (tool === "etcdctl") return { ...offlineCommands, ...commands };
  return { ...offlineCommands, ...commands, ...backupCommands };
}

export function buildCommandTree(tool: Tool): CommandTable<ClientRow | CommandRow> {
  if (tool !== "quorlet") return commandsOf(tool);

  const aliases = [...toolAliases].map(([word, other]): [string, CommandRow] => [
    word,
    { usage: "COMMAND", summary: `Behave as ${other}`, example: word },
  ]);
  return { ...serverCommands, ...commandsOf(tool), ...Object.fromEntries(aliases) };
}
