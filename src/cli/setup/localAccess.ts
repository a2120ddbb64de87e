// `--data-dir` on a client command: connects to the member on this host with the directory's keys.

import { StartError } from "../../base/startError.ts";
import { localCommandHost } from "../../server/enrollment/clientCertificate.ts";
import { yearMs } from "../../server/tls/issue.ts";
import { isHttpsUrl } from "../../setup/joinToken.ts";
import { LocalMember } from "../../setup/localMember.ts";
import { DataDirError } from "../../storage/directory/dataDirError.ts";
import { readTextFile } from "../../storage/jsonFile.ts";
import type { ClusterSettings } from "../clusterConnection.ts";
import { Failure } from "../failure.ts";
import { partsOf } from "../flags/values.ts";

/** The CA's key gives full access anyway, so the certificate is for root. It is not stored. */
export async function localAccess(
  dataDir: string,
): Promise<Pick<ClusterSettings, "endpoints" | "tls">> {
  const local = new LocalMember(dataDir);
  try {
    await local.localUrl();
    const { config, clientUrls = [] } = await local.record();
    const values = (flag: string): readonly string[] => partsOf(config?.flags[flag] ?? "");
    // An advertised address may belong to a NAT gateway, so loopback is preferred.
    const viaLoopback = values("listen-client-urls")
      .map((url) => url.replace(/\/\/(0\.0\.0\.0|\[::\]):/, "//127.0.0.1:"))
      .filter((url) => /^https:\/\/(127\.0\.0\.1|localhost|\[::1\]):/.test(url));
    const hosts = [...values("client-cert-allowed-hostname"), localCommandHost];
    const pair = local.pki.issueClientCertificate("root", yearMs, hosts);
    return {
      endpoints: [...viaLoopback, ...clientUrls.filter(isHttpsUrl), ...clientUrls].slice(0, 1),
      tls: { ...pair, ca: readTextFile(local.pki.file("client-ca.crt")) },
    };
  } catch (cause) {
    if (!(cause instanceof StartError || cause instanceof DataDirError)) throw cause;
    const hint = cause.message.includes("EACCES") ? "; run this as root or as its owner" : "";
    throw new Failure(cause.message + hint, undefined, { cause });
  }
}
