// The help of the commands with the server's flag syntax.

import { detailSections } from "../cli/catalog/commandDetails.ts";
import { commandList, groupHelp } from "../cli/catalog/commandGroups.ts";
import { flagsOfCommand } from "../commandLine/catalog/commandFlags.ts";
import type { CommandRow, CommandTable } from "../commandLine/catalog/commandRow.ts";
import { formatCommandUsage, serverCommands } from "../commandLine/catalog/serverCommands.ts";
import { devFlags, serverFlagGroups } from "../commandLine/catalog/serverFlags.ts";
import { flagSection, wrap } from "../commandLine/flags/helpLayout.ts";
import { splitOperands } from "../commandLine/flags/serverSyntax.ts";

const table: CommandTable<CommandRow> = serverCommands;

/** @param args a line that asks for help. */
export function formatServerHelp([first = "", ...rest]: readonly string[]): string {
  if (first === "dev") return devHelpText();
  if (/^(-|serve$|member$)/.test(first)) return serveHelpText();

  const [second] = splitOperands(rest, flagsOfCommand(first)).operands;
  const name = `${first} ${second}` in table ? `${first} ${second}` : first;
  const row = table[name];
  if (!row || !("flags" in row)) return groupHelp({ tool: "quorlet", table, group: first });

  const summary = wrap(`${row.summary}.`);
  const related = commandList({ table, group: name });
  const sections = [
    `${summary}\n`,
    `Usage: ${formatCommandUsage(name, row)}\n`,
    `Example:\n  quorlet ${row.example}\n`,
    flagSection("Flags", row.flags),
  ];
  if (row.baseFlags) {
    sections.push("Other flags are passed to the server; see quorlet serve --help.\n");
  }
  sections.push(...detailSections(name));
  if (related) sections.push(`Related commands:\n${related}`);
  return sections.join("\n");
}

export function serveHelpText(): string {
  const sections = Object.entries(serverFlagGroups).map(([title, flags]) =>
    flagSection(title, flags),
  );
  return `${serverCommands.serve.summary}.

Usage: quorlet serve [flags]

As in etcd, each flag has an environment variable (--data-dir is ETCD_DATA_DIR).
A LIST is comma-separated, and a DURATION looks like 500ms or 1h30m. To disable
a boolean flag, write --FLAG=false.

${sections.join("\n")}`;
}

export const devHelpText = (): string =>
  `${serverCommands.dev.summary}.\n\nUsage: quorlet dev [flags] [-- COMMAND]\n\nWith a command, the cluster runs in memory on free ports until the command\nexits. The command finds it through ETCDCTL_ENDPOINTS.\n\n${flagSection("Flags", devFlags)}`;

/** The text that is printed if there are no arguments. */
export const firstSteps = (
  quorlet: string,
): string => `No command was given. To start three members on this machine:

  ${quorlet} dev

Then, in another terminal: ${quorlet} put greeting hello
For all commands: ${quorlet} --help
`;
