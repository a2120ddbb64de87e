// `quorlet credentials`: issues a client certificate.
import { X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import path from "node:path";
import { StartError } from "../../base/startError.ts";
import { issueCertificate } from "../../server/tls/issue.ts";
import { commonNameIn } from "../../server/tls/remoteCertificate.ts";
import { writeFileDurably } from "../../storage/jsonFile.ts";
import { makeDirectoryDurably } from "../../storage/syncDirectory.ts";
import { usageError } from "../flags/serverSyntax.ts";
import type { Settings } from "../serve/settings.ts";
import { type LocalMember, voterUrls } from "./localMember.ts";
import { lifetimeMs, required, shellWord } from "./setupLine.ts";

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
  const issuer = local.pki.read("client-ca");
  const files = {
    CACERT: path.join(out, "ca.crt"),
    CERT: path.join(out, "client.crt"),
    KEY: path.join(out, "client.key"),
  };
  const isRenewal =
    existsSync(files.CACERT) &&
    readFileSync(files.CACERT, "utf8") === issuer.cert &&
    (!existsSync(files.CERT) || userOf(files.CERT) === name);
  if (!isRenewal && Object.values(files).some(existsSync)) {
    throw new StartError(
      `${out} holds the credentials of another user or cluster: choose another --out`,
    );
  }
  const pair = issueCertificate({ commonName: name, purposes: ["clientAuth"], issuer, validMs });
  await makeDirectoryDurably(out);
  await writeFileDurably(files.CACERT, issuer.cert);
  await writeFileDurably(files.KEY, pair.key);
  await writeFileDurably(files.CERT, pair.cert);
  // If the member is stopped, only its own URLs are known.
  const urls = voterUrls(await local.request("members").catch(() => ({})), "clientUrls");
  const { clientUrls = [] } = await local.record();
  const variables = { ENDPOINTS: (urls.length > 0 ? urls : clientUrls).join(), ...files };
  for (const [variable, value] of Object.entries(variables)) {
    process.stdout.write(`export ETCDCTL_${variable}=${shellWord(value)}\n`);
  }
}

const userOf = (file: string): string | undefined =>
  commonNameIn(new X509Certificate(readFileSync(file)));
