// `quorlet member`, the older name of the server, with a few options and defaults of its own.
import { parseLine, usageError } from "../flags/serverSyntax.ts";
import { flagNamed } from "./etcdFlags.ts";

/** Options that no server flag has. */
const ownOptions = ["listen-peer", "listen-client", "advertise-client-url"];

/**
 * Converts the arguments to flags of the server.
 *
 * @param args the arguments after the word `member`.
 * @throws {ConfigError} if they are invalid.
 */
export function serverFlags(args: readonly string[]): readonly string[] {
  const said = parseLine(args, (name) =>
    ownOptions.includes(name) ? { name, kind: "text" } : flagNamed(name),
  );
  for (const needed of ["name", "data-dir", "initial-cluster"]) {
    if (!said.get(needed)) throw usageError(`quorlet member needs --${needed}`);
  }
  const cluster = said.get("initial-cluster") ?? "";
  const peerUrl = urlOf(cluster, said.get("name") ?? "");
  const listenPeer = said.get("listen-peer");
  const clientUrl = `http://${said.get("listen-client") ?? "127.0.0.1:2379"}`;
  const flags = new Map([
    ["initial-cluster-token", "quorlet-cluster"],
    ["log-level", "warn"],
    ["initial-advertise-peer-urls", peerUrl],
    ["listen-peer-urls", listenPeer === undefined ? peerUrl : `ws://${listenPeer}`],
    ["listen-client-urls", clientUrl],
    ["advertise-client-urls", said.get("advertise-client-url") ?? clientUrl],
    ...said,
  ]);
  for (const name of ownOptions) flags.delete(name);
  return [...flags].map(([name, text]) => `--${name}=${text}`);
}

/**
 * @returns the URL of a member in the list; "" if it has none, which the server refuses with its
 * own message.
 */
function urlOf(cluster: string, name: string): string {
  const entries = cluster.split(",").map((entry) => entry.trim());
  return entries.find((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1) ?? "";
}
