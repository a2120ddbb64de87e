// Stores the certificates of --auto-tls and --peer-auto-tls in DATA/fixtures, as etcd does.
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { isIP } from "node:net";
import path from "node:path";
import type { SoloOptions } from "../../cluster/solo.ts";
import type { Address } from "../../net/address.ts";
import type { CertificatePair } from "../../net/certificateFiles.ts";
import { makeCertificate } from "../../server/tls/selfSigned.ts";
import type { AutoTls } from "../../server/tls/tlsAcceptor.ts";
import { inDataDir } from "../../storage/directory/dataDirError.ts";
import { writeFileDurably } from "../../storage/jsonFile.ts";
import { makeDirectoryDurably } from "../../storage/syncDirectory.ts";
import type { ServeConfig } from "./serve.ts";

/** A stored certificate that expires sooner is replaced at startup. */
const remainingMsMin = 90 * 86_400_000;

/** @throws {DataDirError} if the files cannot be written. */
export async function withStoredCertificates(
  config: ServeConfig,
): Promise<Pick<SoloOptions, "listeners" | "peerTls">> {
  const { dataDir, peerTls, listenPeers } = config;
  const { listeners, listen } = config.clients;
  const load = async (name: string, tls: AutoTls, at: readonly Address[]): Promise<AutoTls> => {
    const directory = path.join(dataDir, "fixtures", name);
    const hosts = [...new Set([...at.map(({ host }) => host), "localhost", "127.0.0.1", "::1"])];
    const own =
      (await readUsable(directory, hosts)) ??
      (await store(directory, makeCertificate(hosts, Date.now(), tls.validYears)));
    return { ...tls, own };
  };

  const clients = [listen, ...(listeners.more ?? []).map(({ at }) => at)];
  const peers = listenPeers.map(({ address }) => address);
  return {
    listeners:
      listeners.tls && "auto" in listeners.tls
        ? { ...listeners, tls: await load("client", listeners.tls, clients) }
        : listeners,
    peerTls: peerTls && "auto" in peerTls ? await load("peer", peerTls, peers) : peerTls,
  };
}

async function readUsable(
  directory: string,
  hosts: readonly string[],
): Promise<CertificatePair | undefined> {
  try {
    const cert = await readFile(path.join(directory, "cert.pem"), "utf8");
    const key = await readFile(path.join(directory, "key.pem"), "utf8");
    const parsed = new X509Certificate(cert);
    const isUsable =
      parsed.checkPrivateKey(createPrivateKey(key)) &&
      Date.parse(parsed.validTo) > Date.now() + remainingMsMin &&
      hosts.every((host) => (isIP(host) ? parsed.checkIP(host) : parsed.checkHost(host)));
    return isUsable ? { cert, key } : undefined;
  } catch {
    return undefined;
  }
}

async function store(directory: string, pair: CertificatePair): Promise<CertificatePair> {
  return await inDataDir(directory, async () => {
    await makeDirectoryDurably(directory);
    await writeFileDurably(path.join(directory, "key.pem"), pair.key);
    await writeFileDurably(path.join(directory, "cert.pem"), pair.cert);
    return pair;
  });
}
