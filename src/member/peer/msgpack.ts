// Encodes and decodes a message's header with msgpackr, and limits what a peer's bytes can cost.
import { Packr, RESET_BUFFER_MODE, REUSE_BUFFER_MODE } from "msgpackr/pack";
import type { ByteSpan } from "../../base/bytes.ts";
import { rejectFrame } from "./counters.ts";

/** Limits of one header. The largest trust state has about two million values. */
const valuesMax = 1 << 22;
const depthMax = 16;
/** msgpackr's buffer is replaced after a larger header, because it never shrinks. */
const keptBytesMax = 1 << 20;
const initialBytes = 8_192;

/** Headers use only standard types. As in JSON, an object omits its undefined properties. */
const options = { useRecords: false, encodeUndefinedAsNil: true, skipValues: [undefined] };
const packr = new Packr(options);

/** @returns a part of msgpackr's buffer: copy it before the next call. */
export function packHeader(value: unknown): ByteSpan {
  const bytes = packr.pack(value, REUSE_BUFFER_MODE | RESET_BUFFER_MODE) as Buffer & {
    readonly start: number;
    readonly end: number;
  };
  if (bytes.length > keptBytesMax) packr.useBuffer(Buffer.allocUnsafeSlow(initialBytes));
  return { bytes, from: bytes.start, to: bytes.end };
}

/** @throws {FrameFault} unless the bytes are exactly one msgpack value within the limits. */
export function unpackHeader(header: Buffer): unknown {
  checkShape(header);
  try {
    return packr.unpack(header);
  } catch {
    return rejectFrame("the header holds a map with an invalid key");
  }
}

/**
 * msgpackr has no option to refuse deep nesting, extensions or records, with which 40 kB of input
 * can take hundreds of megabytes. The tags are those of the msgpack specification.
 */
function checkShape(header: Buffer): void {
  let offset = 0;
  let valuesLeft = valuesMax;

  /** Returns the offset of the skipped bytes. */
  const skip = (bytes: number): number => {
    const start = offset;
    offset += bytes;
    if (offset > header.length) rejectFrame("the header is truncated");
    return start;
  };
  const readUint = (bytes: number): number => header.readUIntBE(skip(bytes), bytes);

  const skipValues = (count: number, depth: number): void => {
    valuesLeft -= count;
    if (valuesLeft < 0) rejectFrame("the header holds too many values");
    if (depth > depthMax) rejectFrame("the header is nested too deeply");
    for (let left = count; left > 0; left--) skipValue(header[skip(1)] ?? 0, depth + 1);
  };

  const skipValue = (tag: number, depth: number): void => {
    // Small integers, nil and booleans are part of their tag.
    if (tag < 0x80 || tag >= 0xe0 || tag === 0xc0 || tag === 0xc2 || tag === 0xc3) return;
    // Short maps, arrays and strings
    if (tag < 0x90) skipValues(2 * (tag - 0x80), depth);
    else if (tag < 0xa0) skipValues(tag - 0x90, depth);
    else if (tag < 0xc0) skip(tag - 0xa0);
    // Bytes, numbers, and long strings, arrays and maps
    else if (tag >= 0xc4 && tag <= 0xc6) skip(readUint(1 << (tag - 0xc4)));
    else if (tag >= 0xca && tag <= 0xd3) skip(1 << (tag & 3));
    else if (tag >= 0xd9 && tag <= 0xdb) skip(readUint(1 << (tag - 0xd9)));
    else if (tag === 0xdc || tag === 0xdd) skipValues(readUint(2 << (tag - 0xdc)), depth);
    else if (tag === 0xde || tag === 0xdf) skipValues(2 * readUint(2 << (tag - 0xde)), depth);
    else rejectFrame(`the header holds a value of type 0x${tag.toString(16)}`);
  };

  skipValues(1, 0);
  if (offset < header.length) rejectFrame("the header has bytes after its end");
}
