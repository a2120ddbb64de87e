// `quorlet member`, the older name of the server, with a few options and defaults of its own.
import { parseLine, usageError } from "../flags/serverSyntax.ts";
import { memberAliasFlags, serverFlags } from "./flags.ts";

/**
 * Converts the arguments to flags of the server.
 *
 * @param args the arguments after the word `member`.
 * @throws {ConfigError} if they are invalid.
 */
export function serverArguments(
  args: readonly string[],
  warn: (message: string) => void,
): readonly string[] {
  const given = parseLine(args, { ...serverFlags, ...memberAliasFlags }, warn);
  for (const needed of ["name", "data-dir", "initial-cluster"]) {
    if (!given.get(needed)) throw usageError(`quorlet member needs --${needed}`);
  }

  const cluster = given.get("initial-cluster") ?? "";
  const peerUrl = findPeerUrl(cluster, given.get("name") ?? "");
  const listenPeer = given.get("listen-peer");
  const clientUrl = `http://${given.get("listen-client") ?? memberAliasFlags["listen-client"].fallback}`;

  const flags = new Map([
    ["initial-cluster-token", "quorlet-cluster"],
    ["log-level", "warn"],
    ["initial-advertise-peer-urls", peerUrl],
    ["listen-peer-urls", listenPeer === undefined ? peerUrl : `ws://${listenPeer}`],
    ["listen-client-urls", clientUrl],
    ["advertise-client-urls", given.get("advertise-client-url") ?? clientUrl],
    ...given,
  ]);
  for (const name of Object.keys(memberAliasFlags)) flags.delete(name);
  return [...flags].map(([name, text]) => `--${name}=${text}`);
}

/**
 * @returns the URL of a member in the list; "" if it has none, which the server refuses with its
 * own message.
 */
function findPeerUrl(cluster: string, name: string): string {
  const entries = cluster.split(",").map((entry) => entry.trim());
  return entries.find((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1) ?? "";
}
