// The changes that a running client makes to its directory. It loads this file only when one is due.
import type { X509Certificate } from "node:crypto";
import { unreachable } from "../../base/assert.ts";
import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import type { ConnectOptions } from "../../client/connect.ts";
import { dialGrpc } from "../../client/connection/grpcTransport.ts";
import { SocketChannel } from "../../client/connection/socketChannel.ts";
import { TlsSource } from "../../client/connection/tlsSource.ts";
import type { Dial } from "../../client/connection/transport.ts";
import { parseProxyOption } from "../../net/proxyRules.ts";
import { innerUrl, tunnelTo } from "../../net/tunnelUrl.ts";
import { credentialsPath } from "../../protocol/credentials.ts";
import { CredentialFiles } from "../credentialFiles.ts";
import { describeCopy } from "./copies.ts";
import { type Obtained, obtainCredentials, renewalTimeoutMs, renewFiles } from "./renewal.ts";

export async function saveEndpoints(directory: string, members: string): Promise<void> {
  await new CredentialFiles(directory).saveEndpoints(members);
}

interface Renewal {
  readonly certificate: X509Certificate;
  /** The CAs that a person has added to the directory's file. They stay there. */
  readonly addedCas: string;
  /** The member to ask. */
  readonly address: string;
}

export async function renewDirectory(
  directory: string,
  { certificate, addedCas, address }: Renewal,
  options: ConnectOptions,
): Promise<void> {
  const files = new CredentialFiles(directory);
  const copy = await describeCopy(files);
  if (copy !== undefined) throw new Error(copy);

  await renewFiles(files, certificate, async () => {
    const { credentials, ...obtained } = await obtain(address, options);
    return { ...obtained, credentials: { ...credentials, ca: credentials.ca + addedCas } };
  });
}

/** A member signs only for a gRPC connection, and the client's own are usually WebSockets. */
async function obtain(address: string, options: ConnectOptions): Promise<Obtained> {
  const tls = new TlsSource(options.tls ?? {}).current();
  const proxy = parseProxyOption(`${options.httpProxy ?? ""}`, "httpProxy", process.env);
  const url = innerUrl(address).replace(/^ws/, "http");
  const tunnel = tunnelTo("client", address);
  const dial: Dial = (_, listener) => dialGrpc(url, listener, { tls, tunnel, proxy });
  const channel = new SocketChannel([address], dial, {}, { isPinned: true });
  const connection = channel.preferredConnection ?? unreachable("a new channel dials at once");

  try {
    return await obtainCredentials(`${tls.key}`, async (request) => {
      const message = utf8Bytes(JSON.stringify({ ...request, isAutomatic: true }));
      const probe = { path: credentialsPath("Renew"), message, timeoutMs: renewalTimeoutMs };
      return JSON.parse(utf8Text(await connection.probes.request(probe)));
    });
  } catch (cause) {
    if (connection.closeReason === "") throw cause;
    throw new Error(`${address}: ${connection.closeReason}`, { cause });
  } finally {
    channel.close();
  }
}
