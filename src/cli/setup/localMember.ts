// The member in a data directory on this host: its setup record, and requests to it.
import path from "node:path";
import { StartError } from "../../base/startError.ts";
import { PkiDirectory } from "../../server/enrollment/pkiDirectory.ts";
import {
  EnrollmentError,
  fieldsOf,
  type Json,
  listOf,
  type Operation,
  reasonOf,
} from "../../server/enrollment/protocol.ts";
import { hashOf } from "../../server/enrollment/tokenStore.ts";
import { pkiName } from "../../storage/directory/dataDir.ts";
import { readJson, writeJsonFile } from "../../storage/jsonFile.ts";
import { fingerprintOf, formatToken, isHttpsUrl, newSecret } from "./joinToken.ts";
import { send } from "./request.ts";

/** The contents of member.json. */
interface SetupRecord {
  /** The member ID that `join` chose before its first request. */
  readonly joinId?: string | undefined;
  /** The value of --replace, and the member ID that it meant at the first attempt. */
  readonly replaces?: { readonly name: string; readonly id: string } | undefined;
  /** The three URL fields are set once the CA files are complete. */
  readonly peerUrls?: readonly string[];
  readonly clientUrls?: readonly string[];
  /** Where commands on this host reach the peer port. */
  readonly localUrl?: string;
  /** Set when the member first has a leader. From then on, `init` never replaces the CAs. */
  readonly hasServed?: boolean;
  readonly removed?: boolean;
}

export class LocalMember {
  readonly dataDir: string;
  readonly pki: PkiDirectory;

  constructor(dataDir: string) {
    this.dataDir = dataDir;
    this.pki = new PkiDirectory(path.join(dataDir, pkiName));
  }

  async record(): Promise<SetupRecord> {
    const file = this.pki.file("member.json");
    const json = await readJson(file);
    if (json === undefined || json.format === 1) return json ?? {};
    throw new StartError(`${file} is damaged or has a newer format`);
  }

  async update(change: SetupRecord): Promise<void> {
    const record = { format: 1, ...(await this.record()), ...change };
    await writeJsonFile(this.pki.file("member.json"), record);
  }

  async checkNotRemoved(): Promise<void> {
    if ((await this.record()).removed !== true) return;
    await this.pki.deleteSecrets();
    throw new StartError(
      `the member in ${this.dataDir} was removed from its cluster: join with an empty data directory`,
    );
  }

  /** @throws {StartError} unless the directory holds a member that `init` or `join` created. */
  async localUrl(): Promise<string> {
    await this.checkNotRemoved();
    const { localUrl } = await this.record();
    if (localUrl !== undefined) return localUrl;
    throw new StartError(
      `--data-dir must be a directory of quorlet init or join; ${this.dataDir} is not`,
    );
  }

  async request(operation: Operation, body: Json = {}): Promise<Json> {
    const url = await this.localUrl();
    const target = { url, ca: this.pki.read("peer-ca").cert, ...this.pki.read("peer") };
    return send(target, operation, body).catch((cause) => {
      if (cause instanceof EnrollmentError) throw cause;
      const message = `the member in ${this.dataDir} must be running, but ${url} does not respond`;
      throw new StartError(`${message}: ${reasonOf(cause)}`, { cause });
    });
  }

  async createToken(ttlMs: number): Promise<string> {
    const secret = newSecret();
    const record = { hash: hashOf(secret), expiresMs: Math.ceil(Date.now() + ttlMs) };
    const urls = voterUrls(await this.request("token-create", record), "peerUrls");
    const fingerprint = fingerprintOf(this.pki.read("peer-ca").cert);
    return formatToken({ urls, fingerprint, secret });
  }
}

export const voterUrls = ({ members }: Json, kind: "peerUrls" | "clientUrls"): readonly string[] =>
  listOf(members)
    .map(fieldsOf)
    .flatMap((member) => (member.isLearner ? [] : listOf(member[kind]).map(String)))
    .filter(isHttpsUrl);
