// One member's copy of the join token records. Copies merge in any order: a record never changes,
// except that it can become revoked.
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { StartError } from "../base/startError.ts";
import { readTextFile, writeJsonFile } from "../storage/jsonFile.ts";
import { remedies } from "../storage/remedies.ts";
import { fieldsOf, parseFields } from "./protocol.ts";

export interface TokenRecord {
  /** SHA-256 of the secret, in hexadecimal. */
  readonly hash: string;
  readonly expiresMs: number;
  readonly revoked: boolean;
  /** The ID of the latest CA rotation when the token was created. The next one invalidates it. */
  readonly rotation?: string | undefined;
}

/** Expired records are kept for this long, for error messages and for clocks that differ. */
const retentionMs = 86_400_000;

export const hashSecret = (secret: string): string =>
  createHash("sha256").update(secret).digest("hex");

/** The public name of a token. */
export const tokenId = (hash: string): string => hash.slice(0, 12);

export function tokenState({ revoked, expiresMs }: TokenRecord): "valid" | "expired" | "revoked" {
  if (revoked) return "revoked";
  return Date.now() < expiresMs ? "valid" : "expired";
}

export function parseRecords(value: unknown): readonly TokenRecord[] | undefined {
  return Array.isArray(value) && value.every(isRecord) ? value : undefined;
}

function isRecord(value: unknown): value is TokenRecord {
  const { hash, expiresMs, revoked } = fieldsOf(value);
  const isHash = typeof hash === "string" && /^[0-9a-f]{64}$/.test(hash);
  return isHash && Number.isSafeInteger(expiresMs) && typeof revoked === "boolean";
}

const isRetained = ({ expiresMs }: TokenRecord): boolean => Date.now() < expiresMs + retentionMs;

export class TokenStore {
  readonly #file: string;
  readonly #records = new Map<string, TokenRecord>();
  #isDirty = false;
  #saved = Promise.resolve();

  constructor(file: string) {
    this.#file = file;
    if (!existsSync(file)) return;

    const { format, tokens } = parseFields(readTextFile(file));
    const records = format === 1 ? parseRecords(tokens) : undefined;
    if (records === undefined) {
      throw new StartError(`${file} is damaged or has a newer format: ${remedies.sharedKeys}`);
    }
    for (const record of records) this.#records.set(record.hash, record);
  }

  list(): readonly TokenRecord[] {
    for (const [hash, record] of this.#records) {
      if (!isRetained(record)) this.#records.delete(hash);
    }
    return [...this.#records.values()];
  }

  /** The lookup is by hash, so its duration reveals nothing about a secret. */
  find(secret: string): TokenRecord | undefined {
    return this.#records.get(hashSecret(secret));
  }

  /** Resolves when these records and all earlier ones are on disk. */
  merge(records: readonly TokenRecord[]): Promise<void> {
    for (const record of records.filter(isRetained)) {
      const known = this.#records.get(record.hash);
      if (known !== undefined && (known.revoked || !record.revoked)) continue;
      this.#records.set(record.hash, record);
      this.#isDirty = true;
    }

    const save = (): Promise<void> => this.#save();
    this.#saved = this.#saved.then(save, save);
    return this.#saved;
  }

  async #save(): Promise<void> {
    if (!this.#isDirty) return;
    this.#isDirty = false;
    try {
      await writeJsonFile(this.#file, { format: 1, tokens: this.list() });
    } catch (error) {
      this.#isDirty = true;
      throw error;
    }
  }
}
