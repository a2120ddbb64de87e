// The writes of a revert, in the order of their keys and divided into transactions. They are kept
// encoded and outside the JavaScript heap, because objects would take many times their size.
import { anonymousBytes } from "../../base/anonymousBytes.ts";
import { attempt } from "../../base/attempt.ts";
import type { LeaseId } from "../../base/brand.ts";
import { compareBytes, copyBytes, emptyBytes, equalBytes } from "../../base/bytes.ts";
import { minOf } from "../../base/collections/extremes.ts";
import { Reader } from "../../protocol/proto/reader.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { KeyValue } from "./results.ts";

/** etcd accepts 128 operations in a transaction by default. */
const txnOpsMax = 100;
/** etcd takes requests of 1.5 MiB by default. A larger pair gets a transaction of its own. */
const txnBytesMax = 1 << 20;
/** The overhead of a step in a transaction, beyond its key and value. */
const txnOverheadBytes = 300;
/** The overhead of a step in a plan. */
const heldOverheadBytes = 32;
/** The rest of the memory is left for the next changes, and for writing them. */
const usedShareMax = 0.9;
/** The code of Node.js must stay in memory. Other mapped files, such as a store, need not. */
const mappedBytesMin = 32 << 20;
/** The fields have a fixed order, so they need no numbers. */
const anyTag = 8;

/** A key that differs from its state at the old revision. */
export interface Step {
  readonly key: Uint8Array;
  /** The key-value at the old revision, or undefined if the key did not exist. */
  readonly old: KeyValue | undefined;
  /** The old lease if it still exists. */
  readonly lease: LeaseId;
  /** The present modRevision; 0 if the key does not exist. */
  readonly readRevision: number;
}

/** The steps of one transaction. */
interface Part {
  readonly bytes: Uint8Array;
  /** The start of each step, counted from the end of the bytes. */
  readonly marks: Uint32Array;
  /** 1 for each step that must not be written. */
  readonly outdated: Uint8Array;
}

/** Measures the process, because the garbage beside a plan depends on the sizes of the values. */
export function isMemoryShort(): boolean {
  const { process } = globalThis;
  const limits = [
    attempt(() => process.constrainedMemory()),
    attempt(() => process.getBuiltinModule("node:os").totalmem()),
  ];
  const memoryBytes = minOf(limits.map((limit) => limit || Number.POSITIVE_INFINITY));
  const usedBytesMax = memoryBytes * usedShareMax;
  const residentBytes = attempt(() => process.memoryUsage.rss()) ?? 0;
  if (residentBytes <= usedBytesMax) return false;

  return (anonymousBytes() || residentBytes) + mappedBytesMin > usedBytesMax;
}

export const estimateHeldBytes = (key: Uint8Array, value = emptyBytes): number =>
  heldOverheadBytes + key.length + value.length;

export class RevertPlan {
  readonly #parts: Part[] = [];
  readonly #writer = new Writer();
  #marks: number[] = [];
  #txnBytes = 0;
  #firstMissingKey: Uint8Array | undefined;

  /** The first key that a step would create. */
  get firstMissingKey(): Uint8Array | undefined {
    return this.#firstMissingKey;
  }

  /** Copies the step, whose key must follow those of the earlier ones. */
  add(step: Step): void {
    const size = txnOverheadBytes + 2 * step.key.length + (step.old?.value.length ?? 0);
    if (this.#marks.length === txnOpsMax || this.#txnBytes + size > txnBytesMax) this.#endPart();

    writeStep(this.#writer, step);
    this.#marks.push(this.#writer.mark());
    this.#txnBytes += size;
    if (step.readRevision === 0) this.#firstMissingKey ??= copyBytes(step.key);
  }

  /** Marks the step of a key as outdated, if there is one and it would create the key. */
  outdateIfMissing(key: Uint8Array): void {
    this.#endPart();
    const isReached = (part: Part | undefined, index: number): boolean =>
      part !== undefined && compareBytes(readBytes(openStep(part, index)), key) <= 0;

    const part = this.#parts[findLast(this.#parts.length, (i) => isReached(this.#parts[i], 0))];
    if (part === undefined) return;

    const index = findLast(part.marks.length, (i) => isReached(part, i));
    const step = readStep(openStep(part, index));
    if (step.readRevision === 0 && equalBytes(step.key, key)) part.outdated[index] = 1;
  }

  *outdatedKeys(): Generator<Uint8Array, void> {
    for (const part of this.#parts) {
      if (!part.outdated.includes(1)) continue;
      for (const [index, isOutdated] of part.outdated.entries()) {
        if (isOutdated) yield copyBytes(readBytes(openStep(part, index)));
      }
    }
  }

  /** Removes one transaction after another. The steps of each share their memory. */
  *takeTransactions(): Generator<readonly Step[], void> {
    this.#endPart();
    const parts = this.#parts.reverse();
    for (let part = parts.pop(); part !== undefined; part = parts.pop()) {
      const steps: Step[] = [];
      for (const [index, isOutdated] of part.outdated.entries()) {
        if (!isOutdated) steps.push(readStep(openStep(part, index)));
      }
      yield steps;
    }
  }

  #endPart(): void {
    if (this.#marks.length === 0) return;
    this.#parts.push({
      bytes: copyBytes(this.#writer.finish()),
      marks: Uint32Array.from(this.#marks),
      outdated: new Uint8Array(this.#marks.length),
    });
    this.#marks = [];
    this.#txnBytes = 0;
  }
}

/** @returns the last index that matches, or -1. All earlier ones must match too. */
function findLast(count: number, matches: (index: number) => boolean): number {
  let low = 0;
  let high = count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (matches(middle)) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** The writer takes the last field first. */
function writeStep(writer: Writer, { key, old, lease, readRevision }: Step): void {
  if (old !== undefined) {
    writer.idPresent(anyTag, old.lease);
    writer.integerPresent(anyTag, old.version);
    writer.integerPresent(anyTag, old.createRevision);
    writer.bytesPresent(anyTag, old.value);
  }
  writer.integerPresent(anyTag, old?.modRevision ?? 0);
  writer.idPresent(anyTag, lease);
  writer.integerPresent(anyTag, readRevision);
  writer.bytesPresent(anyTag, key);
}

const openStep = ({ bytes, marks }: Part, index: number): Reader =>
  new Reader(bytes.subarray(bytes.length - (marks[index] ?? 0)));

function readStep(reader: Reader): Step {
  const key = readBytes(reader);
  const readRevision = skipTag(reader).int64();
  const lease = skipTag(reader).leaseId();
  const modRevision = skipTag(reader).int64();
  if (modRevision === 0) return { key, old: undefined, lease, readRevision };

  const old = new KeyValue({
    key,
    modRevision,
    value: readBytes(reader),
    createRevision: skipTag(reader).int64(),
    version: skipTag(reader).int64(),
    lease: skipTag(reader).leaseId(),
  });
  return { key, old, lease, readRevision };
}

const readBytes = (reader: Reader): Uint8Array => skipTag(reader).bytes();

function skipTag(reader: Reader): Reader {
  reader.tag();
  return reader;
}
