// Decides whether a command line is for a running cluster. All others run a server.

/** Names under which the program behaves like etcd's own tools. */
export const toolNames = ["etcdctl", "etcdutl"] as const;

export interface ClientLine {
  /** "quorlet" is the short form, with more detailed messages than etcd's. */
  readonly tool: "quorlet" | (typeof toolNames)[number];
  readonly args: readonly string[];
  /** Whether the program was started under the name of the tool. */
  readonly isLinked?: boolean;
}

/** First words of commands that run or measure a cluster. */
const serverWords: ReadonlySet<string> = new Set([
  "dev",
  "bench",
  "serve",
  "help",
  "init",
  "join",
  "autojoin",
  "leave",
  "token",
  "credentials",
  "ca",
  "probe",
]);
/**
 * Client flags that may precede a command. `--discovery-srv` is not included, since servers have it as
 * well.
 */
const clientFlag =
  /^(-w.*|--(cacert|cert|command-timeout|dial-timeout|endpoints|hex|insecure-.*|keepalive-.*|key|password|user|write-out)(=.*)?)$/s;

/** The name of the started file or link, without its extension. */
export const programName = ([, started = ""]: readonly string[]): string | undefined =>
  /([^/\\]*?)(\.\w+)?$/.exec(started)?.[1];

/** @param argv as passed by Node: the program, the started file or link, and the arguments. */
export function clientLine(argv: readonly string[]): ClientLine | undefined {
  const args = argv.slice(2);
  const link = programName(argv);
  const named = toolNames.find((name) => name === link);
  if (named !== undefined) return { tool: named, args, isLinked: true };
  const [first, second] = args;
  if (first === undefined) return undefined;
  if (first === "ctl") return { tool: "etcdctl", args: args.slice(1) };
  if (first === "utl") return { tool: "etcdutl", args: args.slice(1) };
  const hasSecondWord = second !== undefined && !second.startsWith("-");
  if (first === "member" && !hasSecondWord) return undefined;
  if (first === "help" && hasSecondWord && !serverWords.has(second)) {
    return { tool: "quorlet", args };
  }
  const isForServer = first.startsWith("-") ? !clientFlag.test(first) : serverWords.has(first);
  return isForServer ? undefined : { tool: "quorlet", args };
}

/** Whether the command is put, get or del. False also if telling that needs the table of flags. */
export function isKeyValueLine({ args }: ClientLine): boolean {
  let at = 0;
  for (;;) {
    const word = args[at] ?? "";
    if (word === "--endpoints") at += 2;
    else if (word.startsWith("--") && word.includes("=")) at += 1;
    else return word === "put" || word === "get" || word === "del";
  }
}
