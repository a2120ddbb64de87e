// Generates the manual's flag reference from the definitions that `--help` also uses.
import type { FlagTable } from "../../src/cli/flags/flag.ts";
import { globalFlags } from "../../src/cli/globals.ts";
import { devFlags, memberAliasFlags, serverFlagGroups } from "../../src/cli/serve/flags.ts";
import { flagTable } from "./markdown.ts";

const head = `# Flags

This page is generated from the flag definitions. The sections before [quorlet dev](#quorlet-dev) list the server's flags,
which can also be set by [environment variables or a configuration file](configuration.md).
`;

const section = ([title, flags]: readonly [string, FlagTable]): string =>
  `\n## ${title}\n\n${flagTable(flags)}`;

const groups = {
  ...serverFlagGroups,
  "quorlet dev": devFlags,
  "quorlet member": memberAliasFlags,
  "Client commands": globalFlags,
};

export const flagReference = (): string => head + Object.entries(groups).map(section).join("");
