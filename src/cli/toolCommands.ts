// The commands of each tool, and the titles of their groups.
import { backupCommands } from "./backupCommands.ts";
import type { ClientLine } from "./clientLine.ts";
import type { CommandTable } from "./command.ts";
import { commands } from "./commandTable.ts";
import { offlineCommands } from "./offlineCommands.ts";

/** etcdctl 3.5 also has the commands for snapshot files. */
export const commandsOf = (tool: ClientLine["tool"]): CommandTable =>
  tool === "etcdutl"
    ? offlineCommands
    : { ...offlineCommands, ...commands, ...(tool === "quorlet" && backupCommands) };

export const groups: Readonly<Record<string, string>> = {
  alarm: "Manage alarms",
  auth: "Enable or disable authentication",
  backup: "Back up continuously, and restore to a point in time",
  check: "Check a cluster under load",
  downgrade: "Manage a cluster downgrade",
  endpoint: "Inspect individual endpoints",
  fault: "Inject faults into a cluster started with quorlet dev --ui write",
  lease: "Manage leases",
  member: "Manage cluster membership",
  role: "Manage roles and permissions",
  snapshot: "Save and restore snapshots",
  user: "Manage users",
};
