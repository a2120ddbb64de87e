// `quorlet --help`: first the commands, then all server flags in etcd's groups.
import { type EtcdFlag, flagNamed } from "./etcdFlags.ts";
import { type FlagGroup, flagGroups } from "./flagGroups.ts";

const commands = `Quorlet keeps keys and values in a cluster that speaks etcd's v3 API.

  quorlet dev
    Run a whole cluster in this process, to try it and to develop with it; quorlet dev --help has its options.
  quorlet [flags]
    Run one member of a cluster. The flags are etcd's, and so are the variables: ETCD_DATA_DIR is --data-dir.
  quorlet --config-file FILE
    Run one member as a YAML file says; its keys are the names of the flags. Other flags and variables do not count.
  quorlet bench
    Put load on a cluster and measure it; quorlet bench --help has its options.
  quorlet check perf
    Tell whether a running cluster is fast enough, as etcdctl check perf does.
  quorlet put | get | watch | lock | member list | ...
    Talk to a running cluster, of Quorlet or etcd, as etcdctl does; quorlet ctl --help lists all verbs.
  quorlet top
    Show the members of a cluster as they are now.
  quorlet --version
    Tell the versions of Quorlet and of the API.
`;

export function helpText(): string {
  const groups = flagGroups.map(({ title, flags }) =>
    groupText(title, flags, ({ use }) => use !== "moot"),
  );
  const all: FlagGroup["flags"] = Object.assign({}, ...flagGroups.map(({ flags }) => flags));
  const moot = groupText(
    "Passed over with a warning, for the reason given",
    all,
    ({ use }) => use === "moot",
  );
  return [commands, ...groups, moot].filter((text) => text !== "").join("\n");
}

/** @returns "" if the group has no such flag. */
function groupText(
  title: string,
  flags: FlagGroup["flags"],
  isWanted: (flag: EtcdFlag) => boolean,
): string {
  const texts = Object.entries(flags).flatMap(([name, text]) => {
    const flag = flagNamed(name);
    return flag !== undefined && isWanted(flag) ? [flagText(flag, text)] : [];
  });
  return texts.length === 0 ? "" : `${title}:\n${texts.join("")}`;
}

function flagText({ name, fallback, use }: EtcdFlag, text: string): string {
  const missing = use === "missing" ? " Not supported yet: only the default is accepted." : "";
  return `  --${name} '${fallback}'\n    ${text}${missing}\n`;
}
