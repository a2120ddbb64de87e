// Hash function for the table of keys: HalfSipHash-1-3 (Aumasson and Bernstein, 2012, 32-bit
// variant). Since clients choose the keys, a secret seed prevents them from creating collisions.
import type { Random } from "../../../base/ports.ts";

/** 64 secret bits, as two 32-bit numbers. */
export interface HashSeed {
  readonly low: number;
  readonly high: number;
}

export function drawHashSeed(random: Random): HashSeed {
  return { low: random.integer(2 ** 32), high: random.integer(2 ** 32) };
}

const finalRounds = 3;

/** @returns the hash of bytes [from, to), 32 bits, signed. */
export function keyHash(seed: HashSeed, bytes: Uint8Array, from: number, to: number): number {
  let v0 = seed.low | 0;
  let v1 = seed.high | 0;
  let v2 = 0x6c796765 ^ v0;
  let v3 = 0x74656462 ^ v1;
  const words = (to - from) >>> 2;
  const tailAt = from + 4 * words;

  // One loop does all rounds: whole words, the rest with the length, then the final rounds.
  for (let step = 0; step <= words + finalRounds; step++) {
    let word = 0;
    if (step < words) {
      const at = from + 4 * step;
      word = (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8);
      word |= ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24);
    } else if (step === words) {
      word = readTail(bytes, tailAt, to) | ((to - from) << 24);
    } else if (step === words + 1) {
      v2 ^= 0xff;
    }

    v3 ^= word;
    v0 = (v0 + v1) | 0;
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
    v0 = (v0 << 16) | (v0 >>> 16);
    v2 = (v2 + v3) | 0;
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
    v0 = (v0 + v3) | 0;
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
    v2 = (v2 + v1) | 0;
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
    v2 = (v2 << 16) | (v2 >>> 16);
    v0 ^= word;
  }
  return v1 ^ v3;
}

function readTail(bytes: Uint8Array, from: number, to: number): number {
  let word = 0;
  for (let at = to - 1; at >= from; at--) word = (word << 8) | (bytes[at] ?? 0);
  return word;
}
