// The keys and certificates in the data directory of a member that `init` or `join` created.

import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import path from "node:path";
import { attempt } from "../base/attempt.ts";
import { isSystemError } from "../base/fileError.ts";
import { StartError } from "../base/startError.ts";
import type { CertificatePair } from "../net/certificateFiles.ts";
import { fingerprintOf } from "../protocol/clientTerms.ts";
import { readTextFile, writeFileDurably } from "../storage/jsonFile.ts";
import { remedies } from "../storage/remedies.ts";
import { makeDirectoryDurably } from "../storage/syncDirectory.ts";
import { type CertificateRequest, issueCertificate, yearMs } from "./issue.ts";
import { errorReason } from "./protocol.ts";
import { journalName, readTrust, writeTrust } from "./trustFiles.ts";
import {
  type AuthorityName,
  acceptedAuthorities,
  authorityNames,
  isRotating,
  issueTimeMs,
  Phase,
  type Rotation,
  type TrustState,
} from "./trustState.ts";

const pairNames = [...authorityNames, "peer", "server"] as const;
type PairName = (typeof pairNames)[number];

const authorityValidMs = 100 * yearMs;

export interface MemberSubject {
  readonly commonName: string;
  readonly hosts: readonly string[];
  readonly validMs: number;
}

/** Each generation has its own name, because verifiers look up issuers by name. */
export const authorityRequest = (name: AuthorityName, generation = 1): CertificateRequest => ({
  commonName: generation === 1 ? `Quorlet ${name}` : `Quorlet ${name} ${generation}`,
  isCa: true,
  validMs: authorityValidMs,
});

export const computeFingerprint = (certificate: string): string =>
  fingerprintOf(new X509Certificate(certificate));

/** Only the files of the CAs need a remedy, because every start replaces the others. */
function parseFile<T>(file: string, parse: (pem: Buffer) => T): T {
  try {
    return parse(readFileSync(file));
  } catch (cause) {
    const isLost = !isSystemError(cause) || !existsSync(file);
    const remedy = isLost && /-ca\.\w+$/.test(file) ? `; ${remedies.sharedKeys}` : "";
    throw new StartError(`cannot read ${file}: ${errorReason(cause)}${remedy}`, { cause });
  }
}

export class PkiDirectory {
  readonly path: string;

  constructor(directory: string) {
    this.path = path.resolve(directory);
  }

  /** A `.pem` file holds a certificate and its key, so that one rename replaces both. */
  file(
    name:
      | `${PairName}.pem`
      | `${AuthorityName}.crt`
      | `${"member" | "recovery" | "servers" | "tokens" | "trust"}.json`
      | typeof journalName,
  ): string {
    return path.join(this.path, name);
  }

  /** Whether the member's own certificates exist, and have not expired. */
  get hasValidCertificates(): boolean {
    return (["peer", "server"] as const).every((name) => {
      const certificate = attempt(() => new X509Certificate(this.read(name).cert));
      return certificate !== undefined && certificate.validToDate.getTime() > Date.now();
    });
  }

  get hasAuthorities(): boolean {
    return authorityNames.every((name) => existsSync(this.file(`${name}.pem`)));
  }

  read(name: PairName): CertificatePair {
    return parseFile(this.file(`${name}.pem`), (pem) => {
      const key = createPrivateKey(pem).export({ type: "pkcs8", format: "pem" });
      return { cert: new X509Certificate(pem).toString(), key: `${key}` };
    });
  }

  async createAuthorities(): Promise<void> {
    for (const name of authorityNames) {
      await this.saveAuthority(name, issueCertificate(authorityRequest(name)));
    }
  }

  /** @param accepted the certificates that the member accepts as issuers. */
  async saveAuthority(
    name: AuthorityName,
    { cert, key }: CertificatePair,
    accepted: readonly string[] = [cert],
  ): Promise<void> {
    await writeFileDurably(this.file(`${name}.crt`), accepted.join(""));
    await writeFileDurably(this.file(`${name}.pem`), cert + key);
  }

  readTrust(): TrustState {
    return readTrust(this.file("trust.json"));
  }

  saveTrust(state: TrustState): Promise<void> {
    return writeTrust(this.file("trust.json"), state);
  }

  /** Whether this cluster has, or once had, a CA with this fingerprint. */
  hasHadAuthority(fingerprint: string): boolean {
    return this.fingerprints(this.readTrust().rotation).includes(fingerprint);
  }

  /** Returns the fingerprints of the current CAs and all earlier ones. */
  fingerprints(rotation: Rotation | undefined): readonly string[] {
    const current = authorityNames.map((name) =>
      computeFingerprint(this.issuer(name, rotation).cert),
    );
    return [...current, ...(rotation?.formerFingerprints ?? [])];
  }

  issueClientCertificate(
    commonName: string,
    validMs: number,
    hosts: readonly string[] = [],
  ): CertificatePair {
    const nowMs = issueTimeMs(this.readTrust().names.find(({ name }) => name === commonName));
    const issuer = this.read("client-ca");
    return issueCertificate({
      commonName,
      hosts,
      purposes: ["clientAuth"],
      issuer,
      nowMs,
      validMs,
    });
  }

  /** The CA that signs new certificates. Its file can be older than the rotation. */
  issuer(name: AuthorityName, rotation: Rotation | undefined): CertificatePair {
    if (rotation === undefined || rotation.phase < Phase.switching) return this.read(name);
    return rotation.authorities[name];
  }

  /**
   * Returns a client's ca.crt. It has both CAs until all members have switched to the new one.
   */
  clientBundle(rotation: Rotation | undefined): string {
    if (isRotating(rotation)) return acceptedAuthorities(rotation, "client-ca").join("");
    return this.issuer("client-ca", rotation).cert;
  }

  /**
   * Writes the CAs that the stored rotation prescribes, and replaces the member's keys and
   * certificates. Listeners load them at the next connection. Repeating it repairs an interruption.
   */
  async renew(subject: MemberSubject): Promise<void> {
    const { rotation } = this.readTrust();
    const phase = rotation?.phase ?? Phase.complete;

    // The peer certificate is last, because its age decides when both are renewed.
    for (const [name, ca, purposes] of [
      ["server", "client-ca", ["serverAuth"]],
      ["peer", "peer-ca", ["serverAuth", "clientAuth"]],
    ] as const) {
      const issuer = this.issuer(ca, rotation);
      if (rotation) await this.saveAuthority(ca, issuer, acceptedAuthorities(rotation, ca));
      else parseFile(this.file(`${ca}.crt`), (pem) => new X509Certificate(pem));

      const { cert, key } = issueCertificate({ ...subject, purposes, issuer });
      const needsCrossCertificate =
        name === "server" && phase >= Phase.switching && phase < Phase.complete;
      const chain = needsCrossCertificate ? rotation?.crossCertificate : "";
      await writeFileDurably(this.file(`${name}.pem`), cert + chain + key);
    }
  }

  /** Copies the CAs and the trust state to a subdirectory, and returns its path. */
  async copyAuthorities(name: string): Promise<string> {
    const directory = path.join(this.path, name);
    await makeDirectoryDurably(directory);
    for (const file of ["peer-ca.pem", "client-ca.pem", "trust.json", journalName] as const) {
      if (!existsSync(this.file(file))) continue;
      await writeFileDurably(path.join(directory, file), readTextFile(this.file(file)));
    }
    return directory;
  }

  async deleteSecrets(): Promise<void> {
    const keys = pairNames.map((one) => `${one}.pem` as const);
    for (const name of [...keys, "tokens.json", "trust.json", journalName] as const) {
      await rm(this.file(name), { force: true });
      await rm(`${this.file(name)}.tmp`, { force: true });
    }
  }
}
