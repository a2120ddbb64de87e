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

/**
 * For shorter ranges, calling native code costs more than using the table.
 */
const tableBytesMax = 192;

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
  // Costs half as much as Buffer's subarray.
  return native(new Uint8Array(bytes.buffer, bytes.byteOffset + from, to - from), seed);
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

// x^(8 * 2^n) modulo the polynomial, by n: the effect of 2^n zero bytes after a range on its
// checksum.
const bytePowers = powersOf(0x0080_0000, 48);

function powersOf(first: number, count: number): readonly number[] {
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

function byTable(bytes: Uint8Array, from: number, to: number, seed: number): number {
  let crc = ~seed;
  let at = from;
  for (; at + 8 <= to; at += 8) {
    crc ^= byte(bytes, at) | (byte(bytes, at + 1) << 8);
    crc ^= (byte(bytes, at + 2) << 16) | (byte(bytes, at + 3) << 24);
    crc =
      word(table7, crc & 255) ^
      word(table6, (crc >>> 8) & 255) ^
      word(table5, (crc >>> 16) & 255) ^
      word(table4, crc >>> 24) ^
      word(table3, byte(bytes, at + 4)) ^
      word(table2, byte(bytes, at + 5)) ^
      word(table1, byte(bytes, at + 6)) ^
      word(table0, byte(bytes, at + 7));
  }
  for (; at < to; at++) crc = word(table0, (crc ^ byte(bytes, at)) & 255) ^ (crc >>> 8);
  return ~crc >>> 0;
}

// The index is always valid; checking it would cost a third of the loop.
function byte(bytes: Uint8Array, at: number): number {
  return bytes[at] as number;
}

function word(table: Int32Array, at: number): number {
  return table[at] as number;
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
    for (const [i, crc] of last.entries()) table[i] = word(table0, crc & 255) ^ (crc >>> 8);
  }
}
