// Decides whether a line that is not for a client runs one member, or asks for the version or help.

import { programName } from "./clientLine.ts";

/**
 * A line that starts with a flag runs a member, as with `etcd`. So does `etcd` without arguments.
 *
 * @param argv as passed by Node: the program, the started file or link, and the arguments.
 * @returns the member's flags; undefined for other commands.
 */
export function findServeFlags(argv: readonly string[]): readonly string[] | undefined {
  const args = argv.slice(2);
  if (requestsVersion(args) || requestsHelp(args)) return undefined;

  const [first, ...rest] = args;
  if (first === undefined) return programName(argv) === "etcd" ? [] : undefined;
  if (first === "serve") return rest;
  return first.startsWith("-") ? args : undefined;
}

/** Whether the line asks for the version. As in etcd, other flags are ignored then. */
export function requestsVersion(args: readonly string[]): boolean {
  return args[0]?.startsWith("-") === true && args.some((arg) => /^--?version$/.test(arg));
}

/** Whether the line asks for help. `bench` prints its own. */
export function requestsHelp(args: readonly string[]): boolean {
  const own = args.includes("--") ? args.slice(0, args.indexOf("--")) : args;
  return (
    !/^(bench|__complete)$/.test(args[0] ?? "") && own.some((arg) => /^--?(h|help)$/.test(arg))
  );
}

/**
 * `quorlet help COMMAND` means `quorlet COMMAND --help`. Flags and `--` are dropped, because they
 * could turn `--help` into an argument and run the command.
 */
export function withHelpAsFlag(args: readonly string[]): readonly string[] {
  if (args[0] !== "help") return args;
  return [...args.filter((word) => !word.startsWith("-")).slice(1, 3), "--help"];
}
