// The help of `quorlet` and `quorlet dev`.
import { flagSection, twoColumns } from "../flags/helpLayout.ts";
import { setupCommands } from "../setup/commandTable.ts";
import { devFlags, memberAliasFlags, serverFlagGroups } from "./flags.ts";

/** The commands that are not in the client's command table. */
export const serverCommands = {
  dev: "Run a local multi-member cluster for development and testing",
  serve: "Run one member of a cluster; the word serve is optional",
  ...Object.fromEntries(
    Object.entries(setupCommands).map(([name, { summary }]) => [name, summary]),
  ),
  bench: "Measure throughput and latency",
};

export function helpText(): string {
  const commands = twoColumns([
    ...Object.entries(serverCommands),
    ["put, get, ...", "Send requests to a Quorlet or etcd cluster, like etcdctl"],
    ["top", "Monitor the members of a cluster"],
    ["check perf", "Check whether a running cluster is fast enough"],
  ]);
  const sections = Object.entries({
    ...serverFlagGroups,
    "Only for quorlet member, an alias of serve": memberAliasFlags,
  }).map(([title, flags]) => flagSection(title, flags));
  return `Quorlet is a distributed key-value store compatible with etcd's v3 API.

Usage: quorlet COMMAND [flags]

${commands}
Start with 'quorlet dev'. 'quorlet ctl --help' lists all client commands,
'quorlet COMMAND --help' describes one, and 'quorlet --version' prints versions.

The flags of serve follow. As in etcd, each has an environment variable
(--data-dir is ETCD_DATA_DIR). A LIST is comma-separated, and a DURATION looks
like 500ms or 1h30m. To disable a boolean flag, write --FLAG=false.

${sections.join("\n")}`;
}

export const devHelpText = (): string =>
  `${serverCommands.dev}.\n\nUsage: quorlet dev [flags] [-- COMMAND]\n\nWith a command, the cluster runs in memory on free ports until the command\nexits. The command finds it through ETCDCTL_ENDPOINTS.\n\n${flagSection("Flags", devFlags)}`;

/** The command that the user must type: npm does not add it to the shell's path. */
export const ownName = (environment: NodeJS.ProcessEnv): string =>
  environment.npm_command === undefined ? "quorlet" : "npx quorlet";

/** Printed if there are no arguments. */
export const firstSteps = (
  quorlet: string,
): string => `No command was given. To start three members on this machine:

  ${quorlet} dev

Then, in another terminal: ${quorlet} put greeting hello
For all commands: ${quorlet} --help
`;
