// Node's Buffer for the simulator in a browser: the package `buffer`, plus the methods it lacks.
import { Buffer as Portable } from "buffer/index.js";

const asPortable = ({ buffer, byteOffset, length }: Uint8Array): Portable =>
  Portable.from(buffer as ArrayBuffer, byteOffset, length);
const { copy } = Portable.prototype;

Object.assign(Portable.prototype, {
  latin1Slice(this: Uint8Array, from: number, to: number): string {
    return asPortable(this).toString("latin1", from, to);
  },
  // In Node these take any array of bytes.
  copy(this: Portable, target: Uint8Array, ...offsets: number[]): number {
    return copy.call(this, asPortable(target), ...offsets);
  },
  equals(this: Portable, other: Uint8Array): boolean {
    return Portable.compare(this, other) === 0;
  },
});

/** The bundler puts this in the place of the global. */
export const Buffer = Portable;
