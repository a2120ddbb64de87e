// Obtains a certificate from a member, and replaces that of a directory with it.
import { createPublicKey, sign, X509Certificate } from "node:crypto";
import { StartError } from "../../base/startError.ts";
import { formatUtc } from "../../base/time/pointInTime.ts";
import { endpointsIn } from "../../client/credentialDirectory.ts";
import { newPrivateKey, privateKeyText } from "../../pki/privateKey.ts";
import type { Json } from "../../pki/protocol.ts";
import { expiresMsOf, parseClientTerms } from "../../protocol/clientTerms.ts";
import { provenBytes } from "../../protocol/credentials.ts";
import { type CredentialFiles, type Credentials, lockMsMax } from "../credentialFiles.ts";

/** This is longer than a member needs to report that it has no quorum. */
export const renewalTimeoutMs = 15_000;

export interface Obtained {
  readonly credentials: Credentials;
  readonly endpoints: string;
  readonly response: Json;
}

/**
 * Creates a key, and sends only its public half.
 * @param ownKey the key of the connection on which `call` sends Renew or Issue.
 */
export async function obtainCredentials(
  ownKey: string,
  call: (request: Json) => Promise<Json>,
): Promise<Obtained> {
  const key = newPrivateKey();
  const publicKey = `${createPublicKey(key).export({ type: "spki", format: "pem" })}`;
  const proof = sign("sha256", provenBytes(publicKey), ownKey).toString("base64");
  const response = await call({ publicKey, proof });

  const cert = `${response.cert}`;
  const ca = `${response.ca}`;
  if (!new X509Certificate(cert).checkPrivateKey(key)) {
    throw new StartError("the member sent a certificate for another key");
  }

  const endpoints = endpointsIn(response);
  return { credentials: { ca, cert, key: privateKeyText(key) }, endpoints, response };
}

/** @returns undefined if another process is renewing this certificate, or has replaced it. */
export async function renewFiles(
  files: CredentialFiles,
  certificate: X509Certificate,
  obtain: () => Promise<Obtained>,
): Promise<{ readonly endpoints: string; readonly expiresMs: number } | undefined> {
  // The lock of a killed process must end well before the certificate.
  const lockMs = Math.min(lockMsMax, parseClientTerms(certificate).lifetimeMs / 6);
  return await files.withLock(async () => {
    if (!new X509Certificate(files.read().cert).raw.equals(certificate.raw)) return undefined;

    // A certificate that is signed but not stored would suppress the warning for the one in use.
    await files.checkReplaceable();
    const { credentials, endpoints } = await obtain();

    const renewed = new X509Certificate(credentials.cert);
    const fromMs = renewed.validFromDate.getTime();
    const expiresMs = expiresMsOf(renewed);
    if (Date.now() < fromMs || expiresMs <= Date.now()) {
      throw new StartError(
        `the new certificate would be valid only from ${formatUtc(fromMs)} to ${formatUtc(expiresMs)}: correct the clock of this host or of the member`,
      );
    }

    await files.replace(credentials);
    return { endpoints, expiresMs };
  }, lockMs);
}
