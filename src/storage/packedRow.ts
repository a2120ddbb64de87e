// A row of a batch whose bytes already have the layout in which LMDB stores them (tables.ts):
//
//   from                      keyFrom   valueFrom   to
//   | space for the row's head | key     | value     |
//
// The engine fills in the head, and need not copy the row. The views of key and value are created
// on demand, because everything that lives until the commit burdens the garbage collector.
import type { Table, TableRow } from "./engine.ts";
import { rowHeadBytes } from "./tables.ts";

export interface RowMemory {
  /** All bytes of `buffer`. */
  readonly bytes: Uint8Array;
  /** The buffer is kept, since asking `bytes` for it would call the runtime. */
  readonly buffer: ArrayBufferLike;
}

export class PackedRow implements TableRow {
  readonly table: Table;
  readonly memory: RowMemory;
  readonly from: number;
  readonly keyBytes: number;
  readonly to: number;

  constructor(table: Table, memory: RowMemory, from: number, keyBytes: number, to: number) {
    this.table = table;
    this.memory = memory;
    this.from = from;
    this.keyBytes = keyBytes;
    this.to = to;
  }

  get keyFrom(): number {
    return this.from + rowHeadBytes;
  }

  get key(): Uint8Array {
    return new Uint8Array(this.memory.buffer, this.keyFrom, this.keyBytes);
  }

  get value(): Uint8Array {
    const valueFrom = this.keyFrom + this.keyBytes;
    return new Uint8Array(this.memory.buffer, valueFrom, this.to - valueFrom);
  }

  /** Whether its key is lower than that of `other`. */
  precedes(other: PackedRow): boolean {
    const length = Math.min(this.keyBytes, other.keyBytes);
    for (let i = 0; i < length; i++) {
      const byte = this.memory.bytes[this.keyFrom + i] ?? 0;
      const otherByte = other.memory.bytes[other.keyFrom + i] ?? 0;
      if (byte !== otherByte) return byte < otherByte;
    }
    return this.keyBytes < other.keyBytes;
  }
}
