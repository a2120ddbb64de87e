// Decides whether a command line is for a running cluster. All others run a server.

import { isServerWord } from "./catalog/serverCommands.ts";

/** "quorlet" is the short form, with more detailed messages than etcd's. */
export type Tool = "quorlet" | "etcdctl" | "etcdutl";

export interface ClientLine {
  readonly tool: Tool;
  readonly args: readonly string[];
  /** Whether the program was started under the name of the tool. */
  readonly isLinked?: boolean;
}

/** The commands of `quorlet` that select one of etcd's tools, as a link with its name does. */
export const toolAliases: ReadonlyMap<string, Tool> = new Map([
  ["ctl", "etcdctl"],
  ["utl", "etcdutl"],
]);

/**
 * Client flags that may precede a command. `--discovery-srv` is not included, since servers have it
 * as well.
 */
const clientFlag =
  /^(-w.*|--(cacert|cert|command-timeout|credentials|dial-timeout|endpoints|hex|insecure-.*|keepalive-.*|key|password|user|write-out)(=.*)?)$/s;

/** The name of the started file or link, without its extension. */
export const programName = ([, started = ""]: readonly string[]): string | undefined =>
  /([^/\\]*?)(\.\w+)?$/.exec(started)?.[1];

/** @param argv as passed by Node: the program, the started file or link, and the arguments. */
export function clientLine(argv: readonly string[]): ClientLine | undefined {
  const args = argv.slice(2);
  const link = programName(argv);
  const named = toolAliases.values().find((name) => name === link);
  if (named !== undefined) return { tool: named, args, isLinked: true };

  const [first = "", ...rest] = args;
  const tool = toolAliases.get(first);
  if (tool !== undefined) return { tool, args: rest };
  return isForServer(args, link ?? "") ? undefined : { tool: "quorlet", args };
}

function isForServer([first, ...rest]: readonly string[], program: string): boolean {
  if (first === undefined) return true;

  // Servers and commands both have this flag, so the argument after it decides.
  if (first === "--http-proxy") return isForServer(rest.slice(1), program);
  if (first.startsWith("--http-proxy=")) return isForServer(rest, program);

  // Under the name etcd, the help lists the server's flags, because scripts search it for them.
  const isEtcd = program.startsWith("etcd");
  if (first === "help") {
    const subject = rest.find((word) => !word.startsWith("-"));
    return subject === undefined ? isEtcd : isServerWord(subject);
  }
  if (rest.length === 0 && /^--?(h|help)$/.test(first)) return isEtcd;

  const [second = "-"] = rest;
  // Only the benchmark's bundle knows its commands.
  if (first === "__complete") return second === "bench" && rest.length > 1;
  return first.startsWith("-") ? !clientFlag.test(first) : isServerWord(first);
}

/** Whether the command is put, get or del. Returns false if deciding needs the table of flags. */
export function isKeyValueLine({ args }: ClientLine): boolean {
  let at = 0;
  for (;;) {
    const word = args[at] ?? "";
    if (word === "--endpoints") at += 2;
    else if (word.startsWith("--") && word.includes("=")) at += 1;
    else return word === "put" || word === "get" || word === "del";
  }
}
