// Formats a value for a list of changes.
import { quoted } from "./goText.ts";

/** Longer values are cut. */
const shownBytesMax = 60;

export function shownValue(value: Uint8Array): string {
  if (value.length <= shownBytesMax) return quoted(value);
  let end = shownBytesMax;
  // Cut between two characters of UTF-8.
  while (end > shownBytesMax - 4 && ((value[end] ?? 0) & 0xc0) === 0x80) end--;
  return `${quoted(value.subarray(0, end))}… (${value.length} bytes)`;
}
