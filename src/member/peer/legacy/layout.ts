// Reads and writes the binary fields of the earlier encodings. A layout is an object that lists
// fields in their order. Numbers are little endian, unless the name of their type says otherwise.
import { LeaseId, MemberId } from "../../../base/brand.ts";
import { asBuffer } from "../../../base/bytes.ts";
import { rejectFrame } from "../counters.ts";
import type { PeerMessage } from "../messages.ts";

/** The encoding of one kind of frame, after its first two bytes. */
export interface LegacyCodec {
  /** @returns the parts of the frame; undefined for a message that this kind does not carry. */
  encode(message: PeerMessage): readonly Uint8Array[] | undefined;
  /** The table of messages checks the values later. @throws for a malformed frame. */
  decode(reader: Reader): PeerMessage;
}

interface Type<T> {
  readonly bytes: number;
  read(frame: Buffer, offset: number): T;
  write(frame: Buffer, offset: number, value: T): unknown;
}

type Layout = Readonly<Record<string, Type<unknown>>>;
type Values<L extends Layout> = { readonly [Name in keyof L]: ReturnType<L[Name]["read"]> };

const uint = (bytes: number, order: "LE" | "BE" = "LE"): Type<number> => ({
  bytes,
  read: (frame, offset) => frame[`readUInt${order}`](offset, bytes),
  write: (frame, offset, value) => frame[`writeUInt${order}`](value, offset, bytes),
});

export const u8 = uint(1);
export const u32 = uint(4);
export const u48 = uint(6);
export const u48BigEndian = uint(6, "BE");

export const flag: Type<boolean> = {
  bytes: 1,
  read: (frame, offset) => frame.readUInt8(offset) === 1,
  write: (frame, offset, value) => frame.writeUInt8(value ? 1 : 0, offset),
};

export const f64: Type<number> = {
  bytes: 8,
  read: (frame, offset) => frame.readDoubleLE(offset),
  write: (frame, offset, value) => frame.writeDoubleLE(value, offset),
};

export const u64: Type<number> = {
  bytes: 8,
  read: (frame, offset) => Number(frame.readBigUInt64LE(offset)),
  write: (frame, offset, value) => frame.writeBigUInt64LE(BigInt(value), offset),
};

export const memberId: Type<MemberId> = {
  bytes: 8,
  read: (frame, offset) => MemberId(frame.readBigUInt64LE(offset)),
  write: (frame, offset, value) => frame.writeBigUInt64LE(value, offset),
};

export const leaseId: Type<LeaseId> = {
  bytes: 8,
  read: (frame, offset) => LeaseId(frame.readBigInt64LE(offset)),
  write: (frame, offset, value) => frame.writeBigInt64LE(value, offset),
};

/** A name that is encoded in one byte. The first name has the number `first`. */
export const oneOf = <const Name extends string>(first: number, ...names: Name[]): Type<Name> => ({
  bytes: 1,
  read: (frame, offset) => names[frame.readUInt8(offset) - first] ?? rejectFrame("an unknown name"),
  write: (frame, offset, name) => frame.writeUInt8(first + names.indexOf(name), offset),
});

export function pack<L extends Layout>(layout: L, values: Values<L>): Buffer {
  const length = Object.values(layout).reduce((sum, { bytes }) => sum + bytes, 0);
  const part = Buffer.allocUnsafe(length);

  let offset = 0;
  for (const [name, type] of Object.entries(layout)) {
    type.write(part, offset, values[name]);
    offset += type.bytes;
  }
  return part;
}

/** Like Buffer, it throws a RangeError if the bytes end too early. */
export class Reader {
  readonly #frame: Buffer;
  #offset = 0;

  constructor(frame: Uint8Array) {
    this.#frame = asBuffer(frame);
  }

  get isAtEnd(): boolean {
    return this.#offset === this.#frame.length;
  }

  read<L extends Layout>(layout: L): Values<L> {
    const values: Record<string, unknown> = {};
    for (const [name, type] of Object.entries(layout)) {
      values[name] = type.read(this.#frame, this.#offset);
      this.#offset += type.bytes;
    }
    return values as Values<L>;
  }

  readList<L extends Layout>(layout: L, length: number): Values<L>[] {
    return Array.from({ length }, () => this.read(layout));
  }

  /** @returns a view of all remaining bytes. */
  readRest(): Buffer {
    const rest = this.#frame.subarray(this.#offset);
    this.#offset = this.#frame.length;
    return rest;
  }
}
