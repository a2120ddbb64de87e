// Encrypts every object of a destination as a file in the age format
// (https://age-encryption.org/v1).
import { readFile } from "node:fs/promises";
import type { Decrypter, Encrypter } from "age-encryption";
import { errorMessage, isError } from "../../base/builtins.ts";
import { fileErrorReason } from "../../base/fileError.ts";
import { importPackage } from "../../base/loadPackage.ts";
import { decodeText } from "../../base/text/text.ts";
import { type Chunks, type Destination, DestinationError } from "./destination.ts";
import { isEncrypted, withHead, withMethods } from "./plain.ts";

/** The number of objects that are tried to distinguish a wrong key from a damaged header. */
const samplesMax = 3;

/** The header of an object does not fit the key. */
class Mismatch extends Error {}
/** The object is encrypted, but its header names no key of the key file. */
class OtherKey extends Mismatch {}

/** Whether a read failed for a file that may be intact, and was encrypted with another key. */
export const needsOtherKey = (error: unknown): boolean =>
  error instanceof OtherKey || (isError(error) && needsOtherKey(error.cause));

export interface Keys {
  readonly file: string;
  readonly encrypter: Encrypter;
  readonly decrypter: Decrypter;
}

/**
 * Reads a file from `age-keygen`. Its first key encrypts, and all of them decrypt.
 *
 * @throws {DestinationError}
 */
export async function readKeys(file: string): Promise<Keys> {
  let lines: readonly string[];
  try {
    lines = decodeText(await readFile(file)).split("\n");
  } catch (cause) {
    const message = `cannot read the key file ${file}: ${fileErrorReason(cause)}`;
    throw new DestinationError("configuration", message, { cause });
  }

  const age = await importPackage<typeof import("age-encryption")>("age-encryption");
  const keys = { file, encrypter: new age.Encrypter(), decrypter: new age.Decrypter() };
  const invalid = (problem: string): DestinationError =>
    new DestinationError(
      "configuration",
      `${file} must contain a secret key from age-keygen (AGE-SECRET-KEY-…), but ${problem}`,
    );

  let count = 0;
  for (const [index, line] of lines.map((text) => text.trim()).entries()) {
    if (line === "" || line.startsWith("#")) continue;
    try {
      keys.decrypter.addIdentity(line);
      if (count === 0) keys.encrypter.addRecipient(await age.identityToRecipient(line));
      count++;
    } catch {
      // The library's message may quote the key.
      throw invalid(`line ${index + 1} is ${line.startsWith("age1") ? "a public key" : "invalid"}`);
    }
  }

  if (count === 0) throw invalid("contains none");
  return keys;
}

export function encrypted(inner: Destination, { file, encrypter, decrypter }: Keys): Destination {
  /** Once the key has worked, a failure means damage rather than a wrong key. */
  let hasDecrypted = false;

  async function* encrypt(content: Chunks): AsyncGenerator<Uint8Array, void> {
    yield* await encrypter.encrypt(ReadableStream.from(content));
  }

  async function* decrypt(name: string): AsyncGenerator<Uint8Array, void> {
    const subject = `${name} in ${inner.location}`;
    const source = withHead(inner.read(name), (head) => {
      if (isEncrypted(head)) return;
      throw new Mismatch(`${subject} is not encrypted, but a key was given`);
    });

    try {
      const content = await decrypter.decrypt(ReadableStream.from(source));
      hasDecrypted = true;
      yield* content;
    } catch (cause) {
      if (cause instanceof DestinationError || cause instanceof Mismatch) throw cause;
      if (Object(cause).name === "AbortError") throw cause;
      if (errorMessage(cause).includes("no identity matched")) {
        throw new OtherKey(`${subject} was not encrypted with a key in ${file}`);
      }
      const message = `${subject} is damaged: decryption failed (${errorMessage(cause)})`;
      throw new DestinationError("damaged", message, { cause });
    } finally {
      await source.return();
    }
  }

  async function* read(name: string): AsyncGenerator<Uint8Array, void> {
    try {
      yield* decrypt(name);
    } catch (error) {
      if (!(error instanceof Mismatch)) throw error;

      // If the key decrypts any other object, then this one is damaged.
      const samples = hasDecrypted ? [] : (await inner.list()).slice(-samplesMax);
      for (const other of samples) {
        const chunks = decrypt(other.name);
        await chunks.next().catch(() => {});
        await chunks.return();
      }
      const kind = hasDecrypted ? "damaged" : "configuration";
      throw new DestinationError(kind, error.message, { cause: error });
    }
  }

  return withMethods(inner, {
    create: (name, content) => inner.create(name, encrypt(content)),
    read,
  });
}
