// Connects a program with a directory of `quorlet credentials`.
import { resolve } from "node:path";
import { overlay } from "../../base/withDefaults.ts";
import { Client } from "../../client/client.ts";
import { type ConnectOptions, openChannel } from "../../client/connect.ts";
import { asUser } from "../../client/connection/authChannel.ts";
import { directoryFlags } from "../../client/credentialDirectory.ts";
import { DirectoryKeeper } from "./keeper.ts";

/**
 * Like `connect`, with the endpoints and certificates in a directory of `quorlet credentials`. If
 * the directory is writable, the client renews the certificate, and keeps a list of endpoints that
 * Quorlet wrote up to date. It uses changed files without a restart.
 *
 * @throws if a file cannot be read.
 */
export function connectFromDirectory(directory: string, options: ConnectOptions = {}): Client {
  const { endpoints, cacert: caFile, cert: certFile, key: keyFile } = directoryFlags(directory);
  const absolute = resolve(directory);
  const readAddresses = (): string => directoryFlags(absolute).endpoints;

  const withFiles = { ...options, tls: overlay({ caFile, certFile, keyFile }, options.tls) };
  const channel = openChannel(endpoints, withFiles, "connect", readAddresses);
  const client = new Client(asUser(channel, options));
  new DirectoryKeeper(absolute, channel, withFiles).start();
  return client;
}
