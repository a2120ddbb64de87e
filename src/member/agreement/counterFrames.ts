// Frames that consist of counters only, as records with named fields and lists of such records.
//
//   | u8 = 1 | kind u8 | msgpack array of counters (peer/counters.ts) |
import { FrameFault, packCounters, rejectFrame, unpackCounters } from "../peer/counters.ts";
import type { FrameKind } from "../peer/frame.ts";

const formatVersion = 1;
const prefixBytes = 2;
const countersMax = 1_024;

export class CounterWriter {
  readonly #counters: number[] = [];

  record<Field extends string>(fields: readonly Field[], record: Record<Field, number>): this {
    for (const field of fields) this.#counters.push(record[field]);
    return this;
  }

  list<Field extends string>(
    fields: readonly Field[],
    list: readonly Record<Field, number>[],
  ): this {
    this.#counters.push(list.length);
    for (const record of list) this.record(fields, record);
    return this;
  }

  finish(kind: FrameKind): Uint8Array {
    const { bytes, from, to } = packCounters(this.#counters);
    const frame = new Uint8Array(prefixBytes + to - from);
    frame.set([formatVersion, kind]);
    frame.set(bytes.subarray(from, to), prefixBytes);
    return frame;
  }
}

class CounterReader {
  readonly #counters: readonly number[];
  #position = 0;

  constructor(bytes: Uint8Array) {
    this.#counters = unpackCounters({ bytes, from: prefixBytes, to: bytes.length }, countersMax);
  }

  record<Field extends string>(fields: readonly Field[]): Record<Field, number> {
    const values = fields.map((field) => [field, this.#next()]);
    return Object.fromEntries(values);
  }

  list<Field extends string>(fields: readonly Field[]): readonly Record<Field, number>[] {
    const list: Record<Field, number>[] = [];
    for (const count = this.#next(); list.length < count; ) list.push(this.record(fields));
    return list;
  }

  /** A counter that earlier releases omit at the end of the frame; then it is 0. */
  optional(): number {
    return this.#counters[this.#position++] ?? 0;
  }

  #next(): number {
    return this.#counters[this.#position++] ?? rejectFrame("the frame is truncated");
  }
}

/**
 * Counters that `read` leaves are ignored, so that a later release can add some.
 * @returns undefined for an invalid frame.
 */
export function readCounterFrame<T>(
  bytes: Uint8Array,
  read: (reader: CounterReader) => T,
): T | undefined {
  try {
    return read(new CounterReader(bytes));
  } catch (error) {
    if (error instanceof FrameFault) return undefined;
    throw error;
  }
}
