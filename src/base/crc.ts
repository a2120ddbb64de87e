// CRC32C (Castagnoli) over a range of bytes: with tables, or with native code for long ranges if it
// was provided.

/** Castagnoli's polynomial, reflected. */
const polynomial = 0x82f63b78;

// Eight tables, so that each step of the loop processes eight bytes ("slicing by eight").
const table0 = new Int32Array(256);
const table1 = new Int32Array(256);
const table2 = new Int32Array(256);
const table3 = new Int32Array(256);
const table4 = new Int32Array(256);
const table5 = new Int32Array(256);
const table6 = new Int32Array(256);
const table7 = new Int32Array(256);
fillTables();

/** Continues from `seed`, the checksum of the preceding bytes. */
export type NativeCrc32c = (bytes: Uint8Array, seed: number) => number;

/** For shorter ranges, calling native code costs more than using the tables. */
const tableBytesMax = 128;

/** Module state that only affects speed: the results are the same. */
const accelerator: { native?: NativeCrc32c } = {};

/** Installs native code, which needs a fifth of the time for long ranges. */
export function speedUpCrc32c(native: NativeCrc32c): void {
  accelerator.native = native;
}

/**
 * Checksum of `bytes` in [from, to), continued from `seed`, the checksum of the preceding bytes.
 *
 * @returns an unsigned 32-bit number.
 */
export function crc32c(bytes: Uint8Array, from = 0, to: number = bytes.length, seed = 0): number {
  const { native } = accelerator;
  if (native === undefined || to - from <= tableBytesMax) return byTable(bytes, from, to, seed);
  // Creating this view costs half as much as Buffer's subarray.
  return native(new Uint8Array(bytes.buffer, bytes.byteOffset + from, to - from), seed >>> 0);
}

/**
 * Like `crc32c`, for bytes at the start of `memory`. This saves asking the runtime for
 * `bytes.buffer` with each row.
 */
export function crc32cWithin(
  bytes: Uint8Array,
  memory: ArrayBufferLike,
  from: number,
  to: number,
): number {
  const { native } = accelerator;
  if (native === undefined || to - from <= tableBytesMax) return byTable(bytes, from, to, 0);
  return native(new Uint8Array(memory, from, to - from), 0);
}

/**
 * Checksum of two consecutive ranges, from their checksums and the length of the second one. Since
 * joining is its own inverse, it also returns the checksum of the second range if `second` is that
 * of both.
 */
export function joinedCrc32c(first: number, second: number, secondBytes: number): number {
  let shifted = first;
  let power = 0;
  for (let left = secondBytes; left > 0; left = Math.floor(left / 2)) {
    if (left % 2 === 1) shifted = product(bytePowers[power] ?? 0, shifted);
    power++;
  }
  return (shifted ^ second) >>> 0;
}

// Element n is x^(8 * 2^n) modulo the polynomial: the effect on a checksum of appending 2^n zero
// bytes.
const bytePowers = squareRepeatedly(0x0080_0000, 48);

function squareRepeatedly(first: number, count: number): readonly number[] {
  const powers = [first];
  for (let i = 1; i < count; i++) powers.push(product(powers[i - 1] ?? 0, powers[i - 1] ?? 0));
  return powers;
}

/** Product of two polynomials modulo the checksum's; the highest bit represents x^0. */
function product(a: number, b: number): number {
  let sum = 0;
  let term = b;
  for (let bit = 31; bit >= 0; bit--) {
    if ((a >>> bit) & 1) sum ^= term;
    term = term & 1 ? (term >>> 1) ^ polynomial : term >>> 1;
  }
  return sum >>> 0;
}

// The indexes are always valid; checking them would cost a third of the loop.
function byTable(bytes: Uint8Array, from: number, to: number, seed: number): number {
  let crc = ~seed;
  let at = from;
  for (; at + 8 <= to; at += 8) {
    crc ^= (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
    crc ^= ((bytes[at + 2] as number) << 16) | ((bytes[at + 3] as number) << 24);
    crc =
      (table7[crc & 255] as number) ^
      (table6[(crc >>> 8) & 255] as number) ^
      (table5[(crc >>> 16) & 255] as number) ^
      (table4[crc >>> 24] as number) ^
      (table3[bytes[at + 4] as number] as number) ^
      (table2[bytes[at + 5] as number] as number) ^
      (table1[bytes[at + 6] as number] as number) ^
      (table0[bytes[at + 7] as number] as number);
  }

  for (; at < to; at++) crc = (table0[(crc ^ (bytes[at] as number)) & 255] as number) ^ (crc >>> 8);
  return ~crc >>> 0;
}

function fillTables(): void {
  for (let i = 0; i < 256; i++) {
    let crc = i;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ polynomial : crc >>> 1;
    table0[i] = crc;
  }

  const tables = [table0, table1, table2, table3, table4, table5, table6, table7];
  for (const [number, table] of tables.entries()) {
    const last = tables[number - 1];
    if (last === undefined) continue;
    // Extend the table by one byte.
    for (const [i, crc] of last.entries()) table[i] = (table0[crc & 255] as number) ^ (crc >>> 8);
  }
}
