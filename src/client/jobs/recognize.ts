// Tells whether a key belongs to a queue, for tools that do not know the names of the queues.
//
// Other programs have folders such as "jobs" and "claims" too, so a folder's name is not enough.
import { fromLatin1 } from "../../base/bytes.ts";
import type { KeyValue } from "../kv/results.ts";
import { type Folder, parseNote, parseNumber } from "./layout.ts";

export type ReadKey = (key: Uint8Array) => Promise<KeyValue | undefined>;

interface Rule {
  readonly folder: Folder;
  /** The form of the rest of the key. */
  readonly path: RegExp;
  /** The further check, if that form is common. */
  readonly confirm?: (read: ReadKey, key: string, name: string) => Promise<boolean>;
}

const isNote = async (read: ReadKey, key: string): Promise<boolean> =>
  parseNote(await read(fromLatin1(key))).since !== undefined;

/** A producer of 0.18.0 leaves its key empty, as a lock does, and writes its number to `end`. */
async function isProducer(read: ReadKey, key: string, name: string): Promise<boolean> {
  let pair = await read(fromLatin1(key));
  if (!pair?.value.length) pair = await read(fromLatin1(`${name}/end`));
  return pair !== undefined && parseNumber(pair.text()) !== undefined;
}

const ownId = /^(r[0-9a-f]{12}-|[0-9a-f]{12}\/[0-9a-f]+-)/;
const rules: readonly Rule[] = [
  { folder: "jobs", path: ownId },
  { folder: "invalid", path: ownId },
  { folder: "not-before", path: /^[0-9a-f]{12}-/ },
  { folder: "idle-workers", path: /^[0-9a-f]{12}-[0-9a-f]+$/ },
  { folder: "quota-reserve", path: /^\d$/ },
  { folder: "producers", path: /^[0-9a-f]+$/, confirm: isProducer },
  { folder: "claims", path: /^[^/]+$/, confirm: isNote },
  { folder: "failed-jobs", path: /^/, confirm: isNote },
];

/** Each key that `recognizeQueue` accepts contains one of these texts. */
export const queueKeyParts: readonly string[] = rules.map(({ folder }) => `/${folder}/`);

export interface QueueFolder {
  /** The name of the queue. */
  readonly name: string;
  /** The prefix of the key's folder. All keys under it belong to the queue. */
  readonly prefix: string;
}

/** @param key a latin1 string, like the texts of the result. */
export async function recognizeQueue(key: string, read: ReadKey): Promise<QueueFolder | undefined> {
  for (const { folder, path, confirm } of rules) {
    const at = key.lastIndexOf(`/${folder}/`);
    if (at <= 0) continue;

    const name = key.slice(0, at);
    const prefix = `${name}/${folder}/`;
    if (!path.test(key.slice(prefix.length))) continue;
    if (confirm === undefined || (await confirm(read, key, name))) return { name, prefix };
  }
  return undefined;
}
