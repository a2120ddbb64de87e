// What a member found out about the compares of a txn before it proposed it
// (src/docs/internals/background-work.md). The compare results are the only field of an operation
// that is appended to the failure branch. Every release rejects such an empty operation from a
// client, and ignores it in the log.
//
//   RequestOp { CompareResults results = 15; }
//   CompareResults { int64 revision = 1; repeated CompareResult compares = 2; }
//   CompareResult   { repeated bytes failed = 1; bool complete = 2; }
import { joinBytes } from "../../base/bytes.ts";
import { Reader } from "./reader.ts";
import { Writer } from "./writer.ts";

export interface CompareResult {
  /** Keys that failed the compare at the revision, unless they were deleted before it. */
  readonly failed: readonly Uint8Array[];
  /** Whether all other keys passed. */
  readonly isComplete: boolean;
}

export interface CompareResults {
  readonly revision: number;
  /** The results in the order of `collectCompares`. The last ones may be missing. */
  readonly compares: readonly CompareResult[];
}

export const compareResultsTag = 0x7a;
const failureTag = 0x1a;

/** A command may exceed the limit of requests by this; frames between members have space for it. */
export const compareResultsBytesMax = 262_144;
/** The maximum size of a compare result without its keys, and of a key's tag and length. */
const fieldBytesMax = 8;

/** @returns the request with as many of the compare results as fit. */
export function withCompareResults(
  request: Uint8Array,
  { revision, compares }: CompareResults,
): Uint8Array {
  const writer = new Writer();
  for (const { failed, isComplete } of withinSizeLimit(compares).toReversed()) {
    const mark = writer.mark();
    writer.bool(0x10, isComplete);
    for (const key of failed) writer.bytesPresent(0x0a, key);
    writer.message(0x12, mark);
  }

  writer.integer(0x08, revision);
  writer.message(compareResultsTag, 0);
  writer.message(failureTag, 0);
  return joinBytes([request, writer.finish()]);
}

function withinSizeLimit(compares: readonly CompareResult[]): readonly CompareResult[] {
  let bytes = 0;
  return compares.filter(({ failed }) => {
    bytes += failed.reduce((sum, key) => sum + fieldBytesMax + key.length, fieldBytesMax);
    return bytes <= compareResultsBytesMax;
  });
}

/** @returns undefined for anything that this release does not understand completely. */
export function decodeCompareResults(bytes: Uint8Array): CompareResults | undefined {
  const reader = new Reader(bytes);
  const compares: CompareResult[] = [];
  let revision = 0;

  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) revision = reader.uint64();
    else if (tag === 0x12) compares.push(readCompareResult(reader));
    else return undefined;
  }
  return reader.fault === undefined ? { revision, compares } : undefined;
}

function readCompareResult(reader: Reader): CompareResult {
  const outer = reader.enter();
  const failed: Uint8Array[] = [];
  let isComplete = false;

  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) failed.push(reader.bytes());
    else if (tag === 0x10) isComplete = reader.bool();
    else reader.skip(tag, Number.POSITIVE_INFINITY);
  }

  reader.leave(outer);
  return { failed, isComplete };
}
