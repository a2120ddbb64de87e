// Generates the manual's list of commands from the tree that `--help` also uses.

import { commandDetails, type Detail } from "../../src/cli/catalog/commandDetails.ts";
import { buildCommandTree } from "../../src/cli/catalog/commandTree.ts";
import type { ClientRow } from "../../src/cli/command.ts";
import type { CommandRow } from "../../src/commandLine/catalog/commandRow.ts";
import type { FlagTable } from "../../src/commandLine/flags/flag.ts";
import {
  blocks,
  code,
  codeList,
  commonFlags,
  flagDefault,
  flagNames,
  flagSyntax,
  plain,
  withoutFlags,
} from "./markdown.ts";

const head = `# Commands

This page is generated from the definitions that \`quorlet COMMAND --help\` prints with further
examples. Commands that connect to a cluster with etcdctl's syntax also accept the
[connection and output flags](flags.md#client-commands). The
[command line reference](command-line.md) describes what they have in common, and \`quorlet bench\`
has [a page of its own](bench-commands.md).
`;

const baseFlagLinks = {
  server: "the [server's flags](flags.md)",
  dev: "the [flags of a local cluster](flags.md#quorlet-dev)",
};

async function ownFlags(row: ClientRow | CommandRow): Promise<FlagTable> {
  if ("load" in row) return (await row.load()).flags;
  return "flags" in row ? row.flags : {};
}

const link = (name: string, text = name): string => `[${text}](#${name.replaceAll(" ", "-")})`;

const item = (term: string, meaning: string): string => `- ${term}: ${meaning}\n`;

const flagList = (flags: FlagTable): string =>
  Object.entries(flags)
    .map(([name, flag]) => {
      const fallback = flagDefault(flag) && ` (default ${flagDefault(flag)})`;
      return item(flagSyntax(name, flag), plain(flag.help) + fallback);
    })
    .join("");

const detailBlock = (detail: Detail): string =>
  typeof detail === "string"
    ? plain(detail)
    : detail.map(([term, meaning]) => item(codeList(term.split(", ")), plain(meaning))).join("");

/** What a command's section describes itself, instead of referring to another one. */
interface Described {
  readonly name: string;
  readonly flags: FlagTable;
  readonly details: readonly Detail[];
}

/** For a single flag, a link would be as long as the description. */
const sharedFlagsMin = 2;

/** @returns the earlier command that describes most of these flags, and their names. */
const sharedFlags = (flags: FlagTable, earlier: readonly Described[]) =>
  earlier
    .map((other) => ({ source: other.name, names: commonFlags(flags, other.flags) }))
    .filter(({ names }) => names.length >= sharedFlagsMin)
    .sort((a, b) => b.names.length - a.names.length)[0];

/** The help of `config set` lists the settings, which have a fuller table in the manual. */
const detailsOf = (name: string): readonly Detail[] =>
  name === "config set"
    ? ["See the [list of settings](flags.md#cluster-settings)."]
    : (commandDetails[name] ?? []);

function introduction(row: CommandRow): string {
  const base = "flags" in row ? row.baseFlags : undefined;
  const sentences = [
    `${plain(row.summary)}.`,
    row.aliases && `Also available as ${codeList(row.aliases)}.`,
    base && `It accepts ${baseFlagLinks[base]}.`,
    row.usage && `Arguments: ${code(row.usage)}.`,
    // An example without flags would only repeat the arguments.
    row.example.includes(" -") && `Example: ${code(`quorlet ${row.example}`)}`,
  ];
  return sentences.filter(Boolean).join(" ");
}

async function section(name: string, row: CommandRow, earlier: readonly Described[]) {
  const accepted = await ownFlags(row);
  const shared = sharedFlags(accepted, earlier);
  const flags = withoutFlags(accepted, shared?.names ?? []);
  const sourceOf = (detail: Detail) =>
    earlier.find(({ details }) => details.includes(detail))?.name;
  const details = detailsOf(name).filter((detail) => sourceOf(detail) === undefined);
  const sources = new Set(detailsOf(name).flatMap((detail) => sourceOf(detail) ?? []));
  const text = blocks(
    `## ${name}`,
    introduction(row),
    flagList(flags) + (shared ? item(flagNames(shared.names), `as in ${link(shared.source)}`) : ""),
    ...details.map(detailBlock),
    ...[...sources].map((source) => `See also ${link(source)}.`),
  );
  return { name, flags, details, text };
}

export async function commandReference(): Promise<string> {
  // The tree's order puts a main command such as `init` before those that borrow its flags.
  const sections: (Described & { readonly text: string })[] = [];
  for (const [name, row] of Object.entries(buildCommandTree("quorlet"))) {
    sections.push(await section(name, row, sections));
  }
  sections.sort((a, b) => (a.name < b.name ? -1 : 1));
  const words = new Map(sections.toReversed().map(({ name }) => [name.split(" ")[0], name]));
  const index = [...words].map(([word, first]) => link(first, word)).toReversed();
  return blocks(head, index.join(",\n"), ...sections.map(({ text }) => text));
}
