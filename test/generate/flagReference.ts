// Generates the manual's flag reference from the definitions that `--help` also uses.

import type { FlagTable } from "../../src/cli/flags/flag.ts";
import { globalFlags } from "../../src/cli/globals.ts";
import { devFlags, memberAliasFlags, serverFlagGroups } from "../../src/cli/serve/flags.ts";
import { type SettingDefinition, settingTable } from "../../src/protocol/config/settings.ts";
import { code, flagTable, plain, table } from "./markdown.ts";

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

const settings = table(
  ["Setting", "Value", "Default", "Overridden by", "Description"],
  Object.entries<SettingDefinition>(settingTable).map(([name, { type, fallback, flag, help }]) => [
    code(name),
    type.expected,
    code(fallback),
    flag ? code(`--${flag}`) : "",
    plain(help),
  ]),
);

export const flagReference = (): string =>
  `${head}${Object.entries(groups).map(section).join("")}
## Cluster settings

These are not flags. [\`quorlet config\`](configuration.md#cluster-settings) changes them for all members.

${settings}`;
