// The keys and certificates in the data directory of a member that `init` or `join` created.
import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import path from "node:path";
import { StartError } from "../../base/startError.ts";
import { writeFileDurably } from "../../storage/jsonFile.ts";
import type { CertificatePair } from "../tls/certificateFiles.ts";
import { issueCertificate, yearMs } from "../tls/issue.ts";
import { reasonOf } from "./protocol.ts";

export const authorityNames = ["peer-ca", "client-ca"] as const;
export type AuthorityName = (typeof authorityNames)[number];
const pairNames = [...authorityNames, "peer", "server"] as const;
type PairName = (typeof pairNames)[number];

const authorityValidMs = 100 * yearMs;

export class PkiDirectory {
  readonly path: string;

  constructor(directory: string) {
    this.path = path.resolve(directory);
  }

  /** A `.pem` file holds a certificate and its key, so that one rename replaces both. */
  file(name: `${PairName}.pem` | `${AuthorityName}.crt` | "member.json" | "tokens.json"): string {
    return path.join(this.path, name);
  }

  get hasAuthorities(): boolean {
    return authorityNames.every((name) => existsSync(this.file(`${name}.pem`)));
  }

  read(name: PairName): CertificatePair {
    const file = this.file(`${name}.pem`);
    try {
      const pem = readFileSync(file);
      const key = createPrivateKey(pem).export({ type: "pkcs8", format: "pem" });
      return { cert: new X509Certificate(pem).toString(), key: `${key}` };
    } catch (error) {
      throw new StartError(`cannot read ${file}: ${reasonOf(error)}`, { cause: error });
    }
  }

  async createAuthorities(): Promise<void> {
    for (const name of authorityNames) {
      const request = { commonName: `Quorlet ${name}`, isCa: true, validMs: authorityValidMs };
      await this.saveAuthority(name, issueCertificate(request));
    }
  }

  async saveAuthority(name: AuthorityName, { cert, key }: CertificatePair): Promise<void> {
    await writeFileDurably(this.file(`${name}.crt`), cert);
    await writeFileDurably(this.file(`${name}.pem`), cert + key);
  }

  /** Replaces the member's keys and certificates. Listeners load them at the next connection. */
  async renew(subject: {
    readonly commonName: string;
    readonly hosts: readonly string[];
    readonly validMs: number;
  }): Promise<void> {
    for (const [name, ca, purposes] of [
      ["peer", "peer-ca", ["serverAuth", "clientAuth"]],
      ["server", "client-ca", ["serverAuth"]],
    ] as const) {
      const { cert, key } = issueCertificate({ ...subject, purposes, issuer: this.read(ca) });
      await writeFileDurably(this.file(`${name}.pem`), cert + key);
    }
  }

  async deleteSecrets(): Promise<void> {
    for (const name of [...pairNames.map((one) => `${one}.pem` as const), "tokens.json" as const]) {
      await rm(this.file(name), { force: true });
      await rm(`${this.file(name)}.tmp`, { force: true });
    }
  }
}
