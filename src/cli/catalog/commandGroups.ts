// The first words that several commands share, and the listing of such a group.

import { quoted } from "../../admin/text/goText.ts";
import { editDistance } from "../../base/text/editDistance.ts";
import type { CommandDescription, CommandTable } from "../../commandLine/catalog/commandRow.ts";
import { twoColumns } from "../../commandLine/flags/helpLayout.ts";
import { nextWords } from "./findCommand.ts";

export const groups: CommandTable<Pick<CommandDescription, "summary" | "topic">> = {
  alarm: { summary: "Manage alarms", topic: "Diagnosis" },
  auth: { summary: "Enable or disable authentication", topic: "Access" },
  backup: { summary: "Back up continuously, and restore to a point in time", topic: "Storage" },
  ca: {
    summary: "Replace the cluster's certificate authorities without downtime",
    topic: "Access",
  },
  check: { summary: "Check a cluster under load", topic: "Testing" },
  config: { summary: "Manage the settings of the cluster", topic: "Members" },
  downgrade: { summary: "Manage a cluster downgrade", topic: "Members" },
  endpoint: { summary: "Inspect individual endpoints", topic: "Diagnosis" },
  fault: {
    summary: "Inject faults into a cluster started with quorlet dev",
    topic: "Testing",
  },
  gateway: { summary: "Run a TCP gateway for etcd's clients", topic: "Access" },
  lease: { summary: "Manage leases", topic: "Leases" },
  member: { summary: "Manage cluster membership", topic: "Members" },
  queue: { summary: "Inspect and manage a queue of jobs", topic: "Leases" },
  quota: { summary: "Manage the quotas of prefixes", topic: "Storage" },
  role: { summary: "Manage roles and permissions", topic: "Access" },
  snapshot: { summary: "Save and restore snapshots", topic: "Storage" },
  token: { summary: "Create, list or revoke join tokens", topic: "Members" },
  user: { summary: "Manage users", topic: "Access" },
};

/** A position in a tool's tree of commands. The root is the group "". */
interface Place {
  readonly tool: string;
  readonly table: CommandTable<CommandDescription>;
  readonly group: string;
}

/** The commands of a group, each with its summary. */
export function commandList({ table, group }: Omit<Place, "tool">): string {
  const names = Object.keys(table).filter((name) => group === "" || name.startsWith(`${group} `));
  return twoColumns(names.sort().map((name) => [name, table[name]?.summary ?? ""]));
}

export function groupHelp(place: Place): string {
  const { tool, group } = place;
  const command = `${tool} ${group}`.trim();
  return [
    `${groups[group]?.summary ?? "Client commands for a Quorlet or etcd cluster"}:\n`,
    commandList(place),
    `Run '${command} COMMAND --help' for flags and an example.\n`,
  ].join("\n");
}

/** Words that people know from other programs, with the commands of `quorlet` for that purpose. */
export const commandsByPurpose: ReadonlyMap<string, readonly string[]> = new Map([
  ["status", ["endpoint status", "doctor"]],
  ["info", ["endpoint status", "doctor"]],
  ["health", ["endpoint health", "doctor"]],
  ["members", ["member list"]],
  ["start", ["dev", "init", "serve"]],
  ["run", ["dev", "init", "serve"]],
  ["set", ["put"]],
  ["list", ["ls", "member list"]],
  ["delete", ["del"]],
  ["rm", ["del"]],
  ["dashboard", ["ui"]],
]);

/** Returns the commands for the word's purpose, or those that it nearly spells or begins. */
function suggestCommands(word: string, { tool, table, group }: Place): readonly string[] {
  const byPurpose = tool === "quorlet" && group === "" ? commandsByPurpose.get(word) : undefined;
  if (byPurpose !== undefined) return byPurpose;

  return [...nextWords(table, group).values()]
    .map(([name = ""]) => name)
    .filter((name) => name.startsWith(word) || editDistance(word, name, 3) < 3);
}

export function unknownCommand(
  typed: string,
  place: Place,
): { readonly reason: string; readonly advice: string } {
  const { tool, group } = place;
  const near = suggestCommands(typed.toLowerCase(), place);
  const suggestions = near.map((one) => `\t${one}\n`).join("");
  const hint = near.length === 0 ? "" : `\n\nDid you mean this?\n${suggestions}`;

  const before = `${tool} ${group}`.trim();
  return {
    reason: `unknown command ${quoted(typed)} for ${quoted(before)}${hint}`,
    advice: `Run '${before} --help' for usage.`,
  };
}
