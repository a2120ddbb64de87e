// `quorlet credentials`: issues a client certificate.

import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import path from "node:path";
import { shellWord } from "../../base/shellWord.ts";
import { StartError } from "../../base/startError.ts";
import { fingerprintOf } from "../../server/enrollment/pkiDirectory.ts";
import { isRotating } from "../../server/enrollment/trustState.ts";
import { completeBlocks } from "../../server/tls/certificateFiles.ts";
import { commonNameIn } from "../../server/tls/remoteCertificate.ts";
import { type LocalMember, voterUrls } from "../../setup/localMember.ts";
import { readTextFile, writeFileDurably } from "../../storage/jsonFile.ts";
import { makeDirectoryDurably } from "../../storage/syncDirectory.ts";
import { usageError } from "../flags/serverSyntax.ts";
import { printWarning } from "../serve/print.ts";
import type { Settings } from "../serve/settings.ts";
import { lifetimeMs, required } from "./setupLine.ts";

export async function writeCredentials(
  local: LocalMember,
  name: string,
  settings: Settings,
): Promise<void> {
  if (!/^\P{Cc}{1,64}$/u.test(name)) {
    throw usageError(
      `NAME must have 1 to 64 printable characters; received ${JSON.stringify(name)}`,
    );
  }
  const out = path.resolve(required(settings, "out"));
  const validMs = lifetimeMs(settings, "ttl");
  await local.localUrl();
  const { pki } = local;
  // Until all members have switched, a client may meet a certificate from either CA.
  const mayChange = isRotating(pki.readTrust().rotation);
  const authorities = mayChange
    ? readTextFile(pki.file("client-ca.crt"))
    : pki.read("client-ca").cert;
  const files = {
    CACERT: path.join(out, "ca.crt"),
    CERT: path.join(out, "client.crt"),
    KEY: path.join(out, "client.key"),
  };
  const isRenewal =
    existsSync(files.CACERT) &&
    isOwnAuthority(local, readTextFile(files.CACERT)) &&
    (!existsSync(files.CERT) || userOf(files.CERT) === name);
  if (!isRenewal && Object.values(files).some(existsSync)) {
    throw new StartError(
      `${out} holds the credentials of another user or cluster: choose another --out`,
    );
  }
  const pair = pki.issueClientCertificate(name, validMs);
  const validFromMs = Date.parse(new X509Certificate(pair.cert).validFrom);
  if (validFromMs > Date.now()) {
    throw new StartError(
      `${name} was revoked on a host whose clock was ahead of this one, so a new certificate would not be valid before ${new Date(validFromMs).toISOString()}: correct this clock if it is wrong; otherwise use another name, or rotate the CAs`,
    );
  }
  await makeDirectoryDurably(out);
  await writeFileDurably(files.CACERT, authorities);
  await writeFileDurably(files.KEY, pair.key);
  await writeFileDurably(files.CERT, pair.cert);
  if (mayChange) printWarning("a CA rotation is in progress: repeat this command afterwards");
  // If the member is stopped, the certificate is listed from its first use on, and only the member's
  // own URLs are known.
  const recorded = await local
    .request("credentials-record", { cert: pair.cert })
    .catch(() => undefined);
  if (recorded?.isUnknownUser === true) {
    const when = recorded.isAuthEnabled === true ? "" : " once authentication is enabled";
    printWarning(
      `no user is named ${JSON.stringify(name)}, so the cluster rejects this certificate${when}: check the spelling, or run quorlet user add`,
    );
  }
  const urls = voterUrls(await local.request("members").catch(() => ({})), "clientUrls");
  const { clientUrls = [] } = await local.record();
  const variables = { ENDPOINTS: (urls.length > 0 ? urls : clientUrls).join(), ...files };
  for (const [variable, value] of Object.entries(variables)) {
    process.stdout.write(`export ETCDCTL_${variable}=${shellWord(value)}\n`);
  }
}

function isOwnAuthority({ pki }: LocalMember, pem: string): boolean {
  const certificates = completeBlocks(pem).filter(({ label }) => label === "CERTIFICATE");
  // During a rotation, the file starts with a CA that this member may not have switched to yet.
  const last = certificates.at(-1);
  return last !== undefined && pki.hasHadAuthority(fingerprintOf(last.text));
}

function userOf(file: string): string | undefined {
  const [block] = completeBlocks(readTextFile(file)).filter(({ label }) => label === "CERTIFICATE");
  return block && commonNameIn(new X509Certificate(block.text));
}
