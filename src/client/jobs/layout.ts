// The keys of a job queue. All begin with its name and a slash:
//
//   claims/BUCKET/ID   exists while a worker holds the job, and has that worker's lease
//   end                the position of the next job; the position divided by 32 is its bucket
//   invalid/BUCKET/ID  a value that a worker could not decode
//   jobs/BUCKET/ID     the value of a job; each claim increases its version
//   producers/LEASE    its version is the number of transactions that a producer has committed
//   start              the buckets that may have jobs: the listed ones, and all after the last
//
// A read of a range visits all its keys, even with a limit, and also the deleted ones that are not
// compacted yet. Jobs are therefore kept in small buckets, and only single buckets are read. Jobs
// are added only to the bucket of `end`, so an earlier bucket that is empty remains empty.
import { fromLatin1, joinBytes, toLatin1, utf8Bytes } from "../../base/bytes.ts";
import { StatusCode } from "../../base/errors.ts";
import { refused } from "../callError.ts";
import { quoteKey } from "../kv/requests.ts";
import type { KeyValue } from "../kv/results.ts";

export const positionsPerBucket = 32;

/** The value of a claim whose job is finished. Until then, the value is empty. */
export const finishedClaim = "done";

/** Numbers have a fixed width, so that the cluster can compare them as bytes. */
const digitCount = 12;
const numberList = /^[0-9a-f]{12}(,[0-9a-f]{12})*$/;

export const formatNumber = (value: number): string => value.toString(16).padStart(digitCount, "0");

export const toBucket = (position: number): number => Math.floor(position / positionsPerBucket);

/**
 * Parses the value of `start` or `end`. A missing key counts as 0.
 * @throws {CallError} if another program uses the key.
 */
export function parseNumbers(pair: KeyValue | undefined): [number, ...number[]] {
  if (pair === undefined) return [0];

  const text = pair.text();
  if (!numberList.test(text)) {
    const message = `key ${quoteKey(pair.key)} does not belong to a queue; choose another name`;
    throw refused(StatusCode.failedPrecondition, message);
  }
  return text.split(",").map((digits) => Number.parseInt(digits, 16)) as [number, ...number[]];
}

type Folder = "claims" | "invalid" | "jobs" | "producers";

export class Layout {
  readonly name: Uint8Array;
  readonly start: Uint8Array;
  readonly end: Uint8Array;

  constructor(name: Uint8Array) {
    this.name = name;
    this.start = joinBytes([name, utf8Bytes("/start")]);
    this.end = joinBytes([name, utf8Bytes("/end")]);
  }

  /** @param path that of a job is BUCKET/ID. */
  key(folder: Folder, path: string): Uint8Array {
    return joinBytes([this.name, fromLatin1(`/${folder}/${path}`)]);
  }

  bucket(folder: Folder, bucket: number): { readonly prefix: Uint8Array } {
    return { prefix: this.key(folder, `${formatNumber(bucket)}/`) };
  }

  pathOf(folder: Folder, key: Uint8Array): string {
    return toLatin1(key.subarray(this.name.length + folder.length + 2));
  }
}
