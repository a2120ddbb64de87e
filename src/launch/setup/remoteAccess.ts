// Chooses between --data-dir and a connection for `credentials`, and loads the client on demand.
import { withCredentials } from "../../cli/connection/target.ts";
import { connectionFlags } from "../../commandLine/catalog/setupCommands.ts";
import { flagNames } from "../../commandLine/flags/serverFlag.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import type { RemoteCredentials } from "./remoteCredentials.ts";
import type { SetupLine } from "./setupLine.ts";

const connectionFlagIn = ({ given }: SetupLine<"credentials">): string | undefined =>
  flagNames(connectionFlags).find((one) => given.has(one));

/** As for other commands, a data directory overrides the variables of a connection. */
export const usesDataDir = (line: SetupLine<"credentials">): boolean =>
  connectionFlagIn(line) === undefined && line.settings.isSet("data-dir");

/** Whether a command uses endpoints. */
export function isRemote(line: SetupLine<"credentials">): boolean {
  const { given } = line;
  const flag = connectionFlagIn(line);
  if (flag !== undefined && given.has("data-dir")) {
    throw usageError(`--${flag} cannot be used with --data-dir`);
  }

  if (usesDataDir(line)) return false;
  if (given.has("credentials") || given.get("endpoints") || process.env.ETCDCTL_ENDPOINTS) {
    return true;
  }
  throw usageError(`${flag === undefined ? "--data-dir or " : ""}--endpoints is required`);
}

export const openRemote: typeof RemoteCredentials.open = async (flags, environment) =>
  (await import("./remoteCredentials.ts")).RemoteCredentials.open(flags, environment);

type Use<T> = (remote: RemoteCredentials) => Promise<T>;

export async function withRemote<T>({ given }: SetupLine<"credentials">, use: Use<T>): Promise<T> {
  const flags = withCredentials(new Map([...given].filter(([flag]) => flag in connectionFlags)));
  const remote = await openRemote(flags, process.env);
  return use(remote).finally(() => remote.close());
}

/** Connects as root to the member in a data directory. */
export async function withLocal<T>(dataDir: string, use: Use<T>): Promise<T> {
  const remote = await openRemote(new Map([["data-dir", dataDir]]), {});
  return use(remote).finally(() => remote.close());
}
