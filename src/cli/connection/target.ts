// Selects the cluster of a `quorlet` command from a directory: a client's, or that of this host's member.
import { existsSync } from "node:fs";
import { directoryFlags } from "../../client/credentialDirectory.ts";
import type { CommandIo } from "../environment.ts";
import { badArguments } from "../failure.ts";
import type { ParsedLine } from "../flags/clientSyntax.ts";
import { variableOf } from "../globals.ts";

/** The directory of the systemd unit and of the image. */
export const serviceDataDir = "/var/lib/quorlet";

const accessFlags = ["cacert", "cert", "key", "discovery-srv"];
const targetFlags = [...accessFlags, "endpoints", "user", "password", "auth-jwt-token"];

/** Adds the flags that --credentials stands for. */
export function withCredentials(line: ParsedLine): ParsedLine {
  const { given } = line;
  const directory = given.get("credentials");
  if (directory === undefined) return line;
  if (directory === "") throw badArguments("--credentials must not be empty");
  const other = [...accessFlags, "data-dir"].find((flag) => given.has(flag));
  if (other !== undefined) throw badArguments(`--${other} cannot be used with --credentials`);
  const flags = Object.entries(directoryFlags(directory, given.get("endpoints")));
  return { ...line, given: new Map([...given, ...flags]) };
}

/**
 * Finds the member of a command without endpoints and credentials. An empty flag or variable counts
 * as given, since a script may have meant another cluster.
 * @returns its data directory, only if it serves the endpoint that the command would use anyway.
 */
export async function findHostMember(
  given: ReadonlyMap<string, string>,
  environment: CommandIo["environment"],
): Promise<string | undefined> {
  const isGiven = (flag: string): boolean =>
    given.has(flag) || environment[variableOf(flag)] !== undefined;
  if (given.has("data-dir") || targetFlags.some(isGiven)) return undefined;
  const dataDir = environment.ETCD_DATA_DIR || serviceDataDir;
  if (!existsSync(dataDir)) return undefined;
  const { servesDefaultEndpoint } = await import("../setup/localAccess.ts");
  return (await servesDefaultEndpoint(dataDir)) ? dataDir : undefined;
}
