// The keys of a job queue. All begin with its name and a slash:
//
//   jobs/ID             the value of a new job; the order of these keys is that of the queue
//   tries/ID            its version is the number of claims of `jobs/ID`
//   values/ID           the value of a job that was delayed or has failed; it is written once
//   not-before/DUE-ID   a note: the job is offered from then on; each claim increases its version
//   failed-jobs/ID      a note: the job is not offered
//   claims/ID           a note: a worker holds the job; it has that worker's lease
//   invalid/ID          a value that a worker could not decode
//   idle-workers/PLACE  the line of the workers that wait for a job (`idleLine.ts`)
//   producers/LEASE     lets a producer recognize a repeated push (`producer.ts`)
//   quota-reserve/N     space that workers can free when a quota is full (`reserve.ts`)
//
// No key refers to a position, so a job is offered whenever its key exists. Release 0.18.0 stored
// its jobs as `jobs/BUCKET/NAME`, and counted their claims in the version of that key.
import { fromLatin1, joinBytes, sliceToLatin1, toLatin1 } from "../../base/bytes.ts";
import type { KeyValue } from "../kv/results.ts";
import { realTime } from "../platform.ts";

/** Numbers have a fixed width, so that the order of the keys is theirs. */
const digitCount = 12;
const numberMax = 16 ** digitCount - 1;

export const formatNumber = (value: number): string =>
  Math.min(Math.ceil(value), numberMax).toString(16).padStart(digitCount, "0");

/** Parses the number at the start of a text. */
export function parseNumber(text: string): number | undefined {
  const digits = /^[0-9a-f]{12}(?![0-9a-f])/.exec(text)?.[0];
  return digits === undefined ? undefined : Number.parseInt(digits, 16);
}

/** @returns undefined unless 0.18.0 has pushed the job. */
export const parseBucket = (id: string): number | undefined =>
  id[digitCount] === "/" ? parseNumber(id) : undefined;

/** The JSON in a key of `not-before`, `failed-jobs` or `claims`. Each field is optional. */
export interface Note {
  /** The number of attempts before the note was written. */
  readonly attempts?: number | undefined;
  readonly error?: string | undefined;
  readonly worker?: string | undefined;
  /** A claim's job is the one in `not-before` with this time. */
  readonly dueMs?: number | undefined;
  /** When the note was written, in milliseconds since 1970. */
  readonly since?: number | undefined;
}

export const formatNote = (note: Note): string =>
  JSON.stringify({ ...note, since: realTime.wallMs() });

const asCount = (value: unknown): number | undefined =>
  typeof value === "number" && Number.isSafeInteger(value) && value >= 0 ? value : undefined;

const asText = (value: unknown): string | undefined =>
  typeof value === "string" ? value : undefined;

/** Any program may have written the key, so invalid fields count as missing. */
export function parseNote(pair: KeyValue | undefined): Note {
  if (pair === undefined || pair.value.length === 0) return {};

  try {
    const { attempts, error, worker, dueMs, since } = JSON.parse(pair.text());
    return {
      attempts: asCount(attempts),
      error: asText(error),
      worker: asText(worker),
      dueMs: asCount(dueMs),
      since: asCount(since),
    };
  } catch {
    return {};
  }
}

/** Where a job is stored. */
export interface Place {
  /** The bytes of the ID, as Latin-1. */
  readonly id: string;
  /** Whether the job is in `jobs`. If not, its counter is a note. */
  readonly isNew: boolean;
  readonly dueMs: number | undefined;
  readonly value: Uint8Array;
  /** The key whose version counts the claims. */
  readonly counter: Uint8Array;
  readonly claim: Uint8Array;
}

/** The keys of a place, as a read has found them. */
export interface Stored {
  readonly place: Place;
  readonly value: KeyValue | undefined;
  readonly counter: KeyValue | undefined;
}

/** Counts the claims since the job came to its place. The first version of a note is no claim. */
export function countClaims({ place, counter }: Stored): number {
  if (counter === undefined) return 0;
  return place.isNew ? counter.version : counter.version - 1;
}

export function countAttempts(stored: Stored): number {
  const { place, value, counter } = stored;
  const claims = countClaims(stored);
  if (!place.isNew) return claims + (parseNote(counter).attempts ?? 0);

  const isInBucket = value !== undefined && parseBucket(place.id) !== undefined;
  return isInBucket ? claims + value.version - 1 : claims;
}

export type Folder =
  | "claims"
  | "failed-jobs"
  | "idle-workers"
  | "invalid"
  | "jobs"
  | "not-before"
  | "producers"
  | "quota-reserve"
  | "tries"
  | "values";

export interface Span {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
}

/** A key with its value. */
export type Write = readonly [key: Uint8Array, value: Uint8Array | string];

export class Layout {
  readonly name: Uint8Array;

  constructor(name: Uint8Array) {
    this.name = name;
  }

  key(folder: Folder, path = ""): Uint8Array {
    return joinBytes([this.name, fromLatin1(`/${folder}/${path}`)]);
  }

  all(folder: Folder): Span {
    return { from: this.key(folder), to: joinBytes([this.name, fromLatin1(`/${folder}0`)]) };
  }

  pathOf(folder: Folder, key: Uint8Array): string {
    return sliceToLatin1(key, this.name.length + folder.length + 2, key.length);
  }

  folderOf(key: Uint8Array): string {
    return toLatin1(key.subarray(this.name.length + 1)).split("/", 1)[0] ?? "";
  }

  idOf(folder: Folder, key: Uint8Array): string {
    const path = this.pathOf(folder, key);
    return folder === "not-before" ? path.slice(digitCount + 1) : path;
  }

  notBefore(id: string, dueMs: number): Uint8Array {
    return this.key("not-before", `${formatNumber(dueMs)}-${id}`);
  }

  /** @param key one of `not-before`. */
  parseDueMs(key: Uint8Array): number | undefined {
    return parseNumber(this.pathOf("not-before", key));
  }

  /** The keys of `not-before` that are due now, and the others. */
  splitByNow(): { readonly due: Span; readonly delayed: Span } {
    const { from, to } = this.all("not-before");
    const next = this.key("not-before", formatNumber(realTime.wallMs() + 1));
    return { due: { from, to: next }, delayed: { from: next, to } };
  }

  placeOf(folder: "jobs" | "invalid" | "not-before" | "failed-jobs", key: Uint8Array): Place {
    const id = this.idOf(folder, key);
    const claim = this.key("claims", id);
    if (folder === "jobs" || folder === "invalid") {
      const counter = this.key("tries", id);
      return { id, isNew: true, dueMs: undefined, value: key, counter, claim };
    }

    const dueMs = folder === "not-before" ? this.parseDueMs(key) : undefined;
    return { id, isNew: false, dueMs, value: this.key("values", id), counter: key, claim };
  }

  /** The keys that add a job. */
  buildPush(id: string, value: Uint8Array, delayMs: number): Write[] {
    if (delayMs === 0) return [[this.key("jobs", id), value]];

    const note = this.notBefore(id, realTime.wallMs() + delayMs);
    return [
      [this.key("values", id), value],
      [note, ""],
    ];
  }
}
