// The help of `quorlet` and `quorlet dev`.

import { programName } from "../clientLine.ts";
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

/** The commands without a line of their own in the help. */
const commandsByTopic = [
  ["Keys", "get, put, del, txn, watch, ls, history, import, export, revert"],
  ["Leases", "lease, lock, elect"],
  ["Members", "member, move-leader, autojoin, leave, token, downgrade"],
  ["Access", "auth, user, role, credentials, ca"],
  ["Diagnosis", "doctor, top, du, ui, endpoint, probe, alarm"],
  ["Storage", "backup, snapshot, compaction, defrag, hashkv, make-mirror"],
  ["Testing", "bench, check, fault"],
  ["Other", "ctl (as etcdctl), utl (as etcdutl), completion, version"],
] as const;

/** Fits on a screen of 80 by 24 characters. */
export function helpText(): string {
  const starters = Object.entries(serverCommands).filter(([name]) =>
    ["dev", "serve", "init", "join"].includes(name),
  );
  return `Quorlet is a distributed key-value store compatible with etcd's v3 API.

Usage: quorlet COMMAND [flags]

Start a cluster:
${twoColumns(starters)}
Work with a cluster:
${twoColumns(commandsByTopic)}
Begin with 'quorlet dev'. 'quorlet COMMAND --help' describes a command, and
'quorlet serve --help' lists the server's flags.
`;
}

export function serveHelpText(): string {
  const sections = Object.entries({
    ...serverFlagGroups,
    "Only for quorlet member, an alias of serve": memberAliasFlags,
  }).map(([title, flags]) => flagSection(title, flags));
  return `${serverCommands.serve}.

Usage: quorlet serve [flags]

As in etcd, each flag has an environment variable (--data-dir is ETCD_DATA_DIR).
A LIST is comma-separated, and a DURATION looks like 500ms or 1h30m. To disable
a boolean flag, write --FLAG=false.

${sections.join("\n")}`;
}

/** Under the name etcd, the help lists the server's flags, because scripts search it for them. */
export function helpOf(args: readonly string[]): string {
  if (args[0] === "dev") return devHelpText();
  const isGeneral = args.length === 1 && !programName(process.argv)?.startsWith("etcd");
  return isGeneral ? helpText() : serveHelpText();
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
