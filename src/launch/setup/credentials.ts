// `quorlet credentials NAME`: issues a client certificate, with a member's keys or through its API.

import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { StartError } from "../../base/startError.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import { shellWord } from "../../base/text/shellWord.ts";
import { ownName } from "../../cli/output/printedCommand.ts";
import { isHttpsUrl } from "../../client/credentialDirectory.ts";
import { usageError } from "../../commandLine/flags/serverSyntax.ts";
import { parseAddress } from "../../net/address.ts";
import { completeBlocks } from "../../net/certificateFiles.ts";
import { commonNameIn } from "../../net/remoteCertificate.ts";
import { isTunnelUrl } from "../../net/tunnelUrl.ts";
import { hostsFor, isClientName } from "../../pki/clientCertificate.ts";
import { computeFingerprint } from "../../pki/pkiDirectory.ts";
import { fieldsOf, type Json, listOf } from "../../pki/protocol.ts";
import { isRotating } from "../../pki/trustState.ts";
import { CredentialFiles } from "../../setup/credentialFiles.ts";
import { LocalMember, voterUrls } from "../../setup/localMember.ts";
import { readTextFile } from "../../storage/jsonFile.ts";
import { printWarning } from "../output/print.ts";
import { printVariables } from "./loginVariables.ts";
import { isRemote, withLocal, withRemote } from "./remoteAccess.ts";
import type { RemoteCredentials } from "./remoteCredentials.ts";
import type { SetupLine } from "./setupLine.ts";

interface Order {
  readonly name: string;
  readonly ttlMs: number;
  readonly isRenewable: boolean;
  readonly prefix: string | undefined;
}

interface Issued {
  /** Empty to keep those of the directory. */
  readonly endpoints: string;
  /** What a member knows about the user. */
  readonly user: Json;
}

export async function writeCredentials(line: SetupLine<"credentials">): Promise<void> {
  const { settings } = line;
  const [name = ""] = line.operands;
  if (!isClientName(name)) {
    throw usageError(
      `NAME must have 1 to 64 printable characters; received ${JSON.stringify(name)}`,
    );
  }
  const prefix = line.given.get("prefix");
  // An unset variable in a script must not grant all keys.
  if (prefix === "") throw usageError("--prefix must not be empty");
  if (prefix && name === "root") throw usageError("--prefix cannot restrict the user root");

  const chosen = chosenEndpoints(line);
  const files = new CredentialFiles(settings.required("out"));
  const order = {
    name,
    prefix,
    ttlMs: settings.lifetimeMs("ttl"),
    isRenewable: settings.bool("renewable"),
  };
  const { endpoints, user } = isRemote(line)
    ? await withRemote(line, (remote) => issueRemotely(remote, order, files))
    : await issueLocally(new LocalMember(settings.text("data-dir")), order, files);

  if (chosen !== undefined) {
    await files.chooseEndpoints(chosen);
  } else {
    const isSaved = await files.saveEndpoints(endpoints);
    if (!isSaved && files.endpoints !== endpoints) {
      printWarning(
        `${files.path} keeps its own endpoints; to list the members' URLs, delete its file "endpoints" and repeat the command`,
      );
    }
  }

  if (user.isUnknownUser === true) {
    const when = user.isAuthEnabled === false ? " once authentication is enabled" : "";
    printWarning(
      `no user is named ${JSON.stringify(name)}, so the cluster rejects this certificate${when}: check the spelling, or run quorlet user add`,
    );
  }
  if (files.endpoints.split(",").some(isTunnelUrl)) {
    printWarning(
      "etcd's clients cannot use the tunnel+ endpoints: give them a member's client port, or run quorlet gateway start",
    );
  }

  printVariables(files.path);
}

/** @returns the URLs of --out-endpoints, if it is given. */
function chosenEndpoints({ given }: SetupLine<"credentials">): string | undefined {
  const text = given.get("out-endpoints");
  if (text === undefined) return undefined;

  const urls = text.split(",").map((one) => (parseAddress(one) ? `https://${one}` : one));
  if (urls.every(isHttpsUrl)) return urls.join();
  throw usageError(
    `--out-endpoints must be a list of HOST:PORT or https URLs; received ${JSON.stringify(text)}`,
  );
}

/** @param dataDir the member's directory, if it is on this host. */
function authDisabledError(dataDir: string | undefined): StartError {
  const place = dataDir === undefined ? " on a member's host" : "";
  const flag = `--data-dir ${shellWord(dataDir ?? "DIR")}`;
  const steps = ["user add root --no-password", "user grant-role root root", "auth enable"];
  const lines = [
    "--prefix cannot restrict a certificate while authentication is off, so none was issued.",
    `To enable it, which locks out clients that have no user, run${place}:`,
    ...steps.map((step) => `  ${ownName(process.env)} ${step} ${flag}`),
    "For a certificate with full access, omit --prefix.",
  ];
  return new StartError(lines.join("\n"));
}

async function grant(
  remote: RemoteCredentials,
  name: string,
  prefix: string,
  dataDir?: string,
): Promise<void> {
  // Standard output has only the variables, for `eval`.
  const report = (text: string): void => {
    process.stderr.write(`${escapeControls(text)}\n`);
  };

  if (!(await remote.provisioner(report).isAuthEnabled())) throw authDisabledError(dataDir);

  const hasCertificates = listOf((await remote.call("List", { name })).certificates)
    .map(fieldsOf)
    .some((one) => one.name === name && !one.revoked && Number(one.expiresMs) > Date.now());
  const hasGainedAccess = await remote.provisioner(report).grantPrefix(name, prefix);
  if (hasGainedAccess && hasCertificates) {
    report(`Warning: earlier certificates for ${name} are valid, and have this access too.`);
  }
}

async function issueRemotely(
  remote: RemoteCredentials,
  { prefix, ...order }: Order,
  files: CredentialFiles,
): Promise<Issued> {
  const fingerprints = listOf((await remote.call("Authorities")).fingerprints);
  checkReplaceable(files, order.name, (fingerprint) => fingerprints.includes(fingerprint));
  if (prefix) await grant(remote, order.name, prefix);

  const { credentials, endpoints, response } = await remote.obtain("Issue", { ...order });
  await files.write(credentials);
  return { endpoints, user: response };
}

async function issueLocally(
  local: LocalMember,
  { name, ttlMs, isRenewable, prefix }: Order,
  files: CredentialFiles,
): Promise<Issued> {
  await local.localUrl();
  const { pki } = local;
  checkReplaceable(files, name, (fingerprint) => pki.hasHadAuthority(fingerprint));
  if (prefix) {
    await withLocal(local.dataDir, (remote) => grant(remote, name, prefix, local.dataDir));
  }

  const { rotation } = pki.readTrust();
  const pair = pki.issueClientCertificate(name, ttlMs, hostsFor({ isRenewable, origins: [] }));
  const validFromMs = Date.parse(new X509Certificate(pair.cert).validFrom);
  if (validFromMs > Date.now()) {
    throw new StartError(
      `${name} was revoked on a host whose clock was ahead of this one, so a new certificate would not be valid before ${new Date(validFromMs).toISOString()}: correct this clock if it is wrong; otherwise use another name, or rotate the CAs`,
    );
  }

  await files.write({ ...pair, ca: pki.clientBundle(rotation) });
  if (isRotating(rotation)) {
    printWarning("a CA rotation is in progress: repeat this command afterwards");
  }

  // If the member is stopped, the certificate is listed from its first use on, and only the
  // member's own URLs are known.
  const user = await local.request("credentials-record", { cert: pair.cert }).catch(() => ({}));
  const urls = voterUrls(await local.request("members").catch(() => ({})), "clientUrls");
  if (urls.length > 0) return { endpoints: urls.join(), user };

  // A list that already has those URLs must not lose the other members.
  const { clientUrls = [] } = await local.record();
  const listed = files.endpoints.split(",");
  const isListed = clientUrls.every((url) => listed.includes(url));
  return { endpoints: isListed ? "" : clientUrls.join(), user };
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
  if (authority !== undefined && isOwn(computeFingerprint(authority)) && isSameUser) return;
  throw new StartError(
    `${files.path} holds the credentials of another user or cluster: choose another --out`,
  );
}

const certificatesIn = (file: string): readonly string[] =>
  completeBlocks(existsSync(file) ? readTextFile(file) : "").flatMap(({ label, text }) =>
    label === "CERTIFICATE" ? [text] : [],
  );
