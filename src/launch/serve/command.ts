// Decides whether a command line runs one member, or asks for the version or help.

import type { ServeSettings } from "../settings/settings.ts";
import { flagOfVariable } from "./sources.ts";

/** A member to run. */
export interface ServerCommand {
  readonly settings: ServeSettings;
  /**
   * Set by `init` and `join`, whose messages are for people, not JSON. It is called just before the
   * member is reported as ready, and returns the next steps.
   */
  readonly finishSetup?: () => Promise<string>;
  /** Called after a stop signal, while the member is still running. Must not reject. */
  readonly beforeStop?: () => Promise<void>;
}

/**
 * A line that starts with a flag is for the server, as with `etcd`. So is an empty line if the
 * environment contains settings, as in a compose file.
 *
 * @returns the server's flags; undefined for other commands.
 */
export function serverArguments(
  args: readonly string[],
  environment: NodeJS.ProcessEnv,
): readonly string[] | undefined {
  const [first, ...rest] = args;
  if (first === "serve") return rest;

  const isForServer =
    first === undefined
      ? Object.keys(environment).some((name) => flagOfVariable(name) !== undefined)
      : first.startsWith("-");
  return isForServer ? args : undefined;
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
