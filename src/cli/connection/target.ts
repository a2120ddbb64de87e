// Selects the cluster of a `quorlet` command from the directory of a client or the local member.
import { existsSync } from "node:fs";
import { badArguments } from "../../admin/failure.ts";
import { shellWord } from "../../base/text/shellWord.ts";
import { directoryFlags } from "../../client/credentialDirectory.ts";
import { serviceDataDir } from "../../cluster/container.ts";
import { globalFlags, toEtcdctlVariable } from "../globals.ts";

type GivenFlags = ReadonlyMap<string, string>;

const accessFlags = ["cacert", "cert", "key", "discovery-srv"];
const targetFlags = [
  ...accessFlags,
  "endpoints",
  "user",
  "password",
  "auth-jwt-token",
  "credentials",
  "data-dir",
];
/** These have no flag, and select no cluster. */
const otherVariables = ["ETCDCTL_API", "ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"];

/**
 * The variables for programs that a command with its own target runs. They inherit variables, but
 * not flags.
 */
export const withoutHostMember = { QUORLET_NO_HOST_MEMBER: "1" } as const;

export const namesTarget = (given: GivenFlags): boolean =>
  targetFlags.some((flag) => given.has(flag));

/** Adds the flags that --credentials stands for. */
export function withCredentials(given: GivenFlags): GivenFlags {
  const directory = given.get("credentials");
  if (directory === undefined) return given;
  if (directory === "") throw badArguments("--credentials must not be empty");
  const other = [...accessFlags, "data-dir"].find((flag) => given.has(flag));
  if (other !== undefined) throw badArguments(`--${other} cannot be used with --credentials`);

  return new Map([...given, ...Object.entries(directoryFlags(directory, given.get("endpoints")))]);
}

/**
 * Finds the member of a command without endpoints and credentials. An empty flag or variable counts
 * as given, and so does an unknown variable, since a script may have meant another cluster.
 * @returns its data directory, only if it serves the endpoint that the command would use anyway.
 */
export async function findHostMember(
  given: GivenFlags,
  environment: NodeJS.ProcessEnv,
): Promise<string | undefined> {
  if (namesTarget(given) || environment.QUORLET_NO_HOST_MEMBER) return undefined;
  const dataDir = environment.ETCD_DATA_DIR || serviceDataDir;
  if (!existsSync(dataDir) || Object.keys(environment).some(maySelectCluster)) return undefined;

  const { servesDefaultEndpoint } = await import("./localAccess.ts");
  return (await servesDefaultEndpoint(dataDir)) ? dataDir : undefined;
}

const maySelectCluster = (variable: string): boolean =>
  variable.startsWith("ETCDCTL_") &&
  !otherVariables.includes(variable) &&
  !Object.keys(globalFlags).some(
    (flag) => toEtcdctlVariable(flag) === variable && !targetFlags.includes(flag),
  );

/** The notice that is shown only in a terminal. */
export const hostMemberNotice = (dataDir: string): string =>
  `Using the member on this host (--data-dir ${shellWord(dataDir)}).`;
