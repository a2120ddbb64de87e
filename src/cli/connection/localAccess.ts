// `--data-dir` on a client command: connects to the member on this host with the directory's keys.

import { X509Certificate } from "node:crypto";
import type { TLSSocket } from "node:tls";
import type { ClusterSettings } from "../../admin/connection/clusterConnection.ts";
import { Failure } from "../../admin/failure.ts";
import { StartError } from "../../base/startError.ts";
import { isHttpsUrl } from "../../client/credentialDirectory.ts";
import { splitCommaList } from "../../commandLine/flags/serverValues.ts";
import { dial } from "../../net/dial.ts";
import { localCommandHost } from "../../pki/clientCertificate.ts";
import { yearMs } from "../../pki/issue.ts";
import { LocalMember } from "../../setup/localMember.ts";
import { DataDirError } from "../../storage/directory/dataDirError.ts";
import { readTextFile } from "../../storage/jsonFile.ts";

interface LocalAccess extends Pick<ClusterSettings, "endpoints" | "tls"> {
  readonly own: { readonly address: string; readonly httpProxy: string };
}

const defaultUrl = "https://127.0.0.1:2379";
const handshakeMsMax = 5_000;

/**
 * Also returns false if the directory cannot be read. While the member is stopped, a development
 * cluster may have its port, so the server must prove its identity.
 */
export async function servesDefaultEndpoint(dataDir: string): Promise<boolean> {
  try {
    const { endpoints, tls } = await localAccess(dataDir);
    if (endpoints[0]?.replace("localhost", "127.0.0.1") !== defaultUrl) return false;

    const own = new X509Certificate(readTextFile(new LocalMember(dataDir).pki.file("server.pem")));
    const socket = await dial(new URL(defaultUrl), { tls, timeoutMs: handshakeMsMax });
    const presented = (socket as TLSSocket).getPeerX509Certificate();
    socket.end().resume().unref();
    return presented?.subject === own.subject;
  } catch {
    return false;
  }
}

/** The CA's key gives full access anyway, so the certificate is for root. It is not stored. */
export async function localAccess(dataDir: string): Promise<LocalAccess> {
  const local = new LocalMember(dataDir);
  try {
    await local.localUrl();
    const { config, clientUrls = [] } = await local.record();
    const values = (flag: string): readonly string[] => splitCommaList(config?.flags[flag] ?? "");

    // An advertised address may belong to a NAT gateway, so loopback is preferred.
    const viaLoopback = values("listen-client-urls")
      .map((url) => url.replace(/\/\/(0\.0\.0\.0|\[::\]):/, "//127.0.0.1:"))
      .filter((url) => /^https:\/\/(127\.0\.0\.1|localhost|\[::1\]):/.test(url));
    const hosts = [...values("client-cert-allowed-hostname"), localCommandHost];
    const pair = local.pki.issueClientCertificate("root", yearMs, hosts);
    const endpoints = [...viaLoopback, ...clientUrls.filter(isHttpsUrl), ...clientUrls].slice(0, 1);
    const address = endpoints[0]?.split("/")[2] ?? "";

    return {
      endpoints,
      own: { address, httpProxy: config?.flags["http-proxy"] ?? "" },
      tls: { ...pair, ca: readTextFile(local.pki.file("client-ca.crt")) },
    };
  } catch (cause) {
    if (!(cause instanceof StartError || cause instanceof DataDirError)) throw cause;
    const hint = cause.message.includes("EACCES") ? "; run this as root or as its owner" : "";
    throw new Failure(cause.message + hint, undefined, { cause });
  }
}
