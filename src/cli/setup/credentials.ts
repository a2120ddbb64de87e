// `quorlet credentials NAME`: issues a client certificate, with a member's keys or through its API.

import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { shellWord } from "../../base/shellWord.ts";
import { StartError } from "../../base/startError.ts";
import { hostsFor, isClientName } from "../../server/enrollment/clientCertificate.ts";
import { fingerprintOf } from "../../server/enrollment/pkiDirectory.ts";
import { type Json, listOf } from "../../server/enrollment/protocol.ts";
import { isRotating } from "../../server/enrollment/trustState.ts";
import { completeBlocks } from "../../server/tls/certificateFiles.ts";
import { commonNameIn } from "../../server/tls/remoteCertificate.ts";
import { CredentialFiles } from "../../setup/credentialFiles.ts";
import { LocalMember, voterUrls } from "../../setup/localMember.ts";
import { readTextFile } from "../../storage/jsonFile.ts";
import { usageError } from "../flags/serverSyntax.ts";
import { printWarning } from "../serve/print.ts";
import { isRemote, withRemote } from "./remoteAccess.ts";
import type { RemoteCredentials } from "./remoteCredentials.ts";
import { lifetimeMs, required, type SetupLine } from "./setupLine.ts";

interface Order {
  readonly name: string;
  readonly ttlMs: number;
  readonly isRenewable: boolean;
}

interface Issued {
  readonly endpoints: string;
  /** What a member knows about the user. */
  readonly user: Json;
}

export async function writeCredentials(line: SetupLine): Promise<void> {
  const {
    settings,
    operands: [name = ""],
  } = line;
  if (!isClientName(name)) {
    throw usageError(
      `NAME must have 1 to 64 printable characters; received ${JSON.stringify(name)}`,
    );
  }
  const files = new CredentialFiles(required(settings, "out"));
  const order = {
    name,
    ttlMs: lifetimeMs(settings, "ttl"),
    isRenewable: settings.bool("renewable"),
  };
  const { endpoints, user } = isRemote(line)
    ? await withRemote(line, (remote) => issueRemotely(remote, order, files))
    : await issueLocally(new LocalMember(settings.text("data-dir")), order, files);
  await files.saveEndpoints(endpoints);
  if (user.isUnknownUser === true) {
    const when = user.isAuthEnabled === false ? " once authentication is enabled" : "";
    printWarning(
      `no user is named ${JSON.stringify(name)}, so the cluster rejects this certificate${when}: check the spelling, or run quorlet user add`,
    );
  }
  const variables = {
    ENDPOINTS: endpoints,
    CACERT: files.file("ca"),
    CERT: files.file("cert"),
    KEY: files.file("key"),
  };
  for (const [variable, value] of Object.entries(variables)) {
    process.stdout.write(`export ETCDCTL_${variable}=${shellWord(value)}\n`);
  }
}

async function issueRemotely(
  remote: RemoteCredentials,
  order: Order,
  files: CredentialFiles,
): Promise<Issued> {
  const fingerprints = listOf((await remote.call("Authorities")).fingerprints);
  checkReplaceable(files, order.name, (fingerprint) => fingerprints.includes(fingerprint));
  const { credentials, endpoints, response } = await remote.obtain("Issue", { ...order });
  await files.write(credentials);
  return { endpoints, user: response };
}

async function issueLocally(
  local: LocalMember,
  { name, ttlMs, isRenewable }: Order,
  files: CredentialFiles,
): Promise<Issued> {
  await local.localUrl();
  const { pki } = local;
  checkReplaceable(files, name, (fingerprint) => pki.hasHadAuthority(fingerprint));
  const { rotation } = pki.readTrust();
  const pair = pki.issueClientCertificate(name, ttlMs, hostsFor({ isRenewable, origins: [] }));
  const validFromMs = Date.parse(new X509Certificate(pair.cert).validFrom);
  if (validFromMs > Date.now()) {
    throw new StartError(
      `${name} was revoked on a host whose clock was ahead of this one, so a new certificate would not be valid before ${new Date(validFromMs).toISOString()}: correct this clock if it is wrong; otherwise use another name, or rotate the CAs`,
    );
  }
  await files.write({ ...pair, ca: pki.clientBundle(rotation) });
  if (isRotating(rotation))
    printWarning("a CA rotation is in progress: repeat this command afterwards");
  // If the member is stopped, the certificate is listed from its first use on, and only the member's
  // own URLs are known.
  const user = await local.request("credentials-record", { cert: pair.cert }).catch(() => ({}));
  const urls = voterUrls(await local.request("members").catch(() => ({})), "clientUrls");
  const { clientUrls = [] } = await local.record();
  return { endpoints: (urls.length > 0 ? urls : clientUrls).join(), user };
}

function checkReplaceable(
  files: CredentialFiles,
  name: string,
  isOwn: (fingerprint: string) => boolean,
): void {
  if (!(["ca", "cert", "key"] as const).some((part) => existsSync(files.file(part)))) return;
  // During a rotation, the file starts with a CA that this member may not have switched to yet.
  const authority = certificatesIn(files.file("ca")).at(-1);
  const [certificate] = certificatesIn(files.file("cert"));
  const user = certificate && commonNameIn(new X509Certificate(certificate));
  const isSameUser = user === name || !existsSync(files.file("cert"));
  if (authority !== undefined && isOwn(fingerprintOf(authority)) && isSameUser) return;
  throw new StartError(
    `${files.path} holds the credentials of another user or cluster: choose another --out`,
  );
}

const certificatesIn = (file: string): readonly string[] =>
  completeBlocks(existsSync(file) ? readTextFile(file) : "").flatMap(({ label, text }) =>
    label === "CERTIFICATE" ? [text] : [],
  );
