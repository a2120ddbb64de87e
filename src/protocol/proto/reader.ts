// Protobuf reader for one message. It never reads beyond the end of the present message and never
// throws. It keeps the first fault, after which every read returns zeros and the tags end.
import { LeaseId, noLease } from "../../base/brand.ts";
import { emptyBytes, sliceToBase64 } from "../../base/bytes.ts";

/** Result of decoding bytes that are not a message of the expected type. */
export class Malformed {
  readonly reason: string;

  constructor(reason: string) {
    this.reason = reason;
  }
}

/** A message nested deeper than `nestingMax`. */
export const nestedTooDeep = new Malformed("proto: exceeded the nesting limit");
/**
 * The limit on levels of nested messages. Each txn uses two, and with default limits etcd accepts
 * at most 129 nested txns. The limit stays the same if more operations are allowed, since every
 * member must be able to read what another one accepted.
 */
const nestingMax = 300;

const truncated = new Malformed("unexpected EOF");
const varintTooLong = new Malformed("proto: integer overflow");
const badTag = new Malformed("proto: illegal tag");
const badWireType = new Malformed("proto: illegal wireType");
const wrongWireType = new Malformed("proto: wrong wireType for a known field");
const badText = new Malformed("proto: string field contains invalid UTF-8");

export const WireType = {
  varint: 0,
  fixed64: 1,
  bytes: 2,
  groupStart: 3,
  groupEnd: 4,
  fixed32: 5,
} as const;

const two32 = 0x1_0000_0000;

// Joins two halves into a bigint through memory: 12 ns, against 52 with shifts. The buffer keeps no
// state between calls.
const register = new DataView(new ArrayBuffer(8));

/** A plain Uint8Array over the same memory: 23 ns, against 50 with Buffer's `subarray`. */
export function viewOf(bytes: Uint8Array, offset: number, length: number): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset + offset, length);
}

/**
 * Usage: `for (let tag = r.tag(); tag !== 0; tag = r.tag()) switch (tag) { case 0x0a: … default:
 * r.skip(tag, n) }`, then look at `fault`. A tag is (field number << 3) | wire type, so a `case`
 * tests both.
 */
export class Reader {
  readonly #bytes: Uint8Array;
  #offset = 0;
  #end: number;
  #depth = 0;
  fault: Malformed | undefined;
  // Halves of the last varint, 32 unsigned bits each.
  #low = 0;
  #high = 0;

  /** Byte strings that the reader returns are views into `bytes`. */
  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#end = bytes.length;
  }

  /** Whether the present message has no bytes left. */
  get atEnd(): boolean {
    return this.#offset >= this.#end;
  }

  /** @returns the next tag of the present message; 0 at its end. */
  tag(): number {
    if (this.#offset >= this.#end) return 0;

    const first = this.#bytes[this.#offset] ?? 0;
    let tag = first;
    if (first < 0x80) {
      this.#offset++;
    } else {
      this.#varint();
      if (this.#high !== 0) return this.#fail(badTag);
      tag = this.#low;
    }

    return tag >>> 3 === 0 ? this.#fail(badTag) : tag;
  }

  /**
   * Skips the value of an unknown field.
   *
   * @param knownMax the message defines all fields from 1 to this one. If such a field is skipped,
   * it has the wrong wire type, which etcd rejects.
   */
  skip(tag: number, knownMax: number): void {
    if (tag >>> 3 <= knownMax) this.#fail(wrongWireType);
    if ((tag & 7) === WireType.groupStart) this.#skipGroup(tag >>> 3);
    else this.#skipValue(tag & 7);
  }

  /**
   * Groups were removed from protobuf before etcd existed, but its decoder accepts unknown ones.
   */
  #skipGroup(field: number): void {
    const open = [field];
    while (open.length > 0 && this.fault === undefined) {
      const tag = this.tag();
      if (tag === 0) this.#fail(truncated);
      else if ((tag & 7) === WireType.groupStart) open.push(tag >>> 3);
      else if ((tag & 7) !== WireType.groupEnd) this.#skipValue(tag & 7);
      else if (open.pop() !== tag >>> 3) this.#fail(badWireType);
      if (this.#depth + open.length > nestingMax) this.#fail(nestedTooDeep);
    }
  }

  #skipValue(wireType: number): void {
    switch (wireType) {
      case WireType.varint:
        this.#varint();
        break;
      case WireType.fixed64:
        this.#advance(8);
        break;
      case WireType.bytes:
        this.#advance(this.#length());
        break;
      case WireType.fixed32:
        this.#advance(4);
        break;
      default:
        this.#fail(badWireType);
    }
  }

  /** Returns start and length of a value that may be incomplete. */
  lengthAhead(): { readonly from: number; readonly length: number } {
    const length = this.uint64();
    return { from: this.#offset, length };
  }

  /**
   * Starts a nested message.
   * @returns the value to pass to `leave`.
   */
  enter(): number {
    const outerEnd = this.#end;
    const length = this.#length();
    if (this.#depth >= nestingMax) this.#fail(nestedTooDeep);
    this.#depth++;
    if (this.fault === undefined) this.#end = this.#offset + length;
    return outerEnd;
  }

  leave(outerEnd: number): void {
    this.#depth--;
    if (this.fault === undefined) this.#end = outerEnd;
  }

  /** @returns a view into the input; the shared empty array if there are no bytes. */
  bytes(): Uint8Array {
    const length = this.#length();
    if (length === 0) return emptyBytes;
    const from = this.#offset;
    this.#offset = from + length;
    return viewOf(this.#bytes, from, length);
  }

  /** Returns bytes as base64, without creating a view. */
  base64Text(): string {
    const length = this.#length();
    const from = this.#offset;
    this.#offset = from + length;
    return sliceToBase64(this.#bytes, from, from + length);
  }

  string(): string {
    const bytes = this.bytes();
    try {
      return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    } catch {
      this.#fail(badText);
      return "";
    }
  }

  bool(): boolean {
    this.#varint();
    return this.#low !== 0 || this.#high !== 0;
  }

  /** Reads an enum or int32: the low 32 bits, signed. */
  int32(): number {
    this.#varint();
    return this.#low | 0;
  }

  uint32(): number {
    this.#varint();
    return this.#low;
  }

  /** Reads a signed counter, limited to safe integers. */
  int64(): number {
    this.#varint();
    if (this.#high === 0) return this.#low;
    const value = (this.#high | 0) * two32 + this.#low;
    return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, value));
  }

  /** Reads an unsigned counter, limited to safe integers. */
  uint64(): number {
    this.#varint();
    return Math.min(Number.MAX_SAFE_INTEGER, this.#high * two32 + this.#low);
  }

  /** Reads an unsigned id exactly. */
  uint64Exact(): bigint {
    this.#varint();
    return this.#bits();
  }

  /** Reads an unsigned 64-bit number as decimal text. */
  uint64Text(): string {
    this.#varint();
    if (this.#high < 0x20_0000) return `${this.#high * two32 + this.#low}`;
    return `${this.#bits()}`;
  }

  /** Reads a signed 64-bit number as decimal text. */
  int64Text(): string {
    this.#varint();
    if (this.#high < 0x20_0000) return `${this.#high * two32 + this.#low}`;
    return `${BigInt.asIntN(64, this.#bits())}`;
  }

  /** Reads a lease id exactly. */
  leaseId(): LeaseId {
    const id = this.uint64Exact();
    if (this.#low === 0 && this.#high === 0) return noLease;
    return LeaseId(BigInt.asIntN(64, id));
  }

  #bits(): bigint {
    register.setUint32(0, this.#high);
    register.setUint32(4, this.#low);
    return register.getBigUint64(0);
  }

  /** Reads up to ten bytes into the two halves. As in Go, bits above the 64th are dropped. */
  #varint(): void {
    const first = this.#bytes[this.#offset] ?? 0;
    if (first < 0x80 && this.#offset < this.#end) {
      this.#offset++;
      this.#low = first;
      this.#high = 0;
    } else {
      this.#longVarint();
    }
  }

  #longVarint(): void {
    const bytes = this.#bytes;
    const end = this.#end;
    let offset = this.#offset;
    let low = 0;
    let high = 0;

    for (let shift = 0; shift < 70; shift += 7) {
      if (offset >= end) {
        this.#fail(truncated);
        return;
      }

      const byte = bytes[offset++] ?? 0;
      const bits = byte & 0x7f;
      if (shift < 28) {
        low |= bits << shift;
      } else if (shift === 28) {
        low |= bits << 28;
        high = bits >>> 4;
      } else {
        high |= bits << (shift - 32);
      }

      if (byte < 0x80) {
        this.#offset = offset;
        this.#low = low >>> 0;
        this.#high = high >>> 0;
        return;
      }
    }
    this.#fail(varintTooLong);
  }

  /** Reads a length and checks that this many bytes are left. */
  #length(): number {
    this.#varint();
    const length = this.#high * two32 + this.#low;
    if (length <= this.#end - this.#offset) return length;
    return this.#fail(truncated);
  }

  #advance(count: number): void {
    if (count <= this.#end - this.#offset) this.#offset += count;
    else this.#fail(truncated);
  }

  #fail(fault: Malformed): 0 {
    this.fault ??= fault;
    // End the present message and all outer ones.
    this.#offset = this.#bytes.length;
    this.#end = 0;
    this.#low = 0;
    this.#high = 0;
    return 0;
  }
}
