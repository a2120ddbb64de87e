// Generates the manual's list of commands from the tree that `--help` also uses.

import { commandDetails, type Detail } from "../../src/cli/catalog/commandDetails.ts";
import { treeOf } from "../../src/cli/catalog/commandTree.ts";
import type { CommandRow } from "../../src/cli/command.ts";
import type { FlagTable } from "../../src/cli/flags/flag.ts";
import { blocks, code, codeList, flagTable, plain, table } from "./markdown.ts";

const head = `# Commands

This page is generated from the definitions that \`quorlet COMMAND --help\` prints. Commands that connect to a cluster with etcdctl's
syntax also accept the [connection and output flags](flags.md#client-commands). The [command line reference](command-line.md)
describes what they have in common, and \`quorlet bench\` has [a page of its own](bench.md).
`;

const baseFlagLinks = {
  server: "the [server's flags](flags.md)",
  dev: "the [flags of a local cluster](flags.md#quorlet-dev)",
};

async function ownFlags(row: CommandRow): Promise<FlagTable> {
  if (row.syntax === "delegated") return {};
  return row.syntax === "server" ? row.flags : (await row.load()).flags;
}

function detailBlock(detail: Detail): string {
  if (typeof detail === "string") return plain(detail);
  const rows = detail.map(([term, meaning]) => [codeList(term.split(", ")), plain(meaning)]);
  return table(["Name", "Details"], rows);
}

async function section([name, row]: readonly [string, CommandRow]): Promise<string> {
  const flags = await ownFlags(row);
  const base = row.syntax === "server" ? row.baseFlags : undefined;
  const sentences = [
    `${plain(row.summary)}.`,
    row.aliases && `Also available as ${codeList(row.aliases)}.`,
    base && `It accepts ${baseFlagLinks[base]}.`,
  ];

  return blocks(
    `## ${name}`,
    sentences.filter(Boolean).join(" "),
    [
      row.usage && `- Usage: ${code(`quorlet ${name} ${row.usage}`)}\n`,
      row.example !== name && `- Example: ${code(`quorlet ${row.example}`)}\n`,
    ]
      .filter(Boolean)
      .join(""),
    Object.keys(flags).length === 0 ? "" : flagTable(flags),
    ...(commandDetails[name] ?? []).map(detailBlock),
  );
}

export async function commandReference(): Promise<string> {
  const rows = Object.entries(treeOf("quorlet")).sort(([a], [b]) => (a < b ? -1 : 1));
  const words = new Map(rows.toReversed().map(([name]) => [name.split(" ")[0], name]));
  const index = [...words].map(([word, first]) => `[${word}](#${first.replaceAll(" ", "-")})`);
  return blocks(head, index.toReversed().join(" ·\n"), ...(await Promise.all(rows.map(section))));
}
