// The commands of each tool, and the titles of their groups.
import type { ClientLine } from "./clientLine.ts";
import type { CommandTable } from "./command.ts";
import { commands } from "./commandTable.ts";
import { offlineCommands } from "./offlineCommands.ts";

/** etcdctl 3.5 also has the commands for snapshot files. */
export const commandsOf = (tool: ClientLine["tool"]): CommandTable =>
  tool === "etcdutl" ? offlineCommands : { ...offlineCommands, ...commands };

export const groups: Readonly<Record<string, string>> = {
  alarm: "Alarms, which keep writes out",
  auth: "Users and passwords as a whole",
  check: "Checks of a cluster, which put load on it",
  downgrade: "Going back to the version before",
  endpoint: "Members, each asked by itself",
  lease: "Leases, which keys may go with",
  member: "The members of the cluster",
  role: "Roles, which allow users to read and write",
  snapshot: "Backups",
  user: "Users",
};
