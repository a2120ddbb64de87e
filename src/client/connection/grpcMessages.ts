// gRPC's message format: a flag, the length and the message.
import { allocateBytes } from "../../base/bytes.ts";

const prefixBytes = 5;

export function framed(message: Uint8Array): Uint8Array {
  const frame = allocateBytes(prefixBytes + message.length);
  frame[0] = 0;
  new DataView(frame.buffer, frame.byteOffset).setUint32(1, message.length);
  frame.set(message, prefixBytes);
  return frame;
}

export const unframed = (frame: Uint8Array): Uint8Array => frame.subarray(prefixBytes);

/** Assembles messages from chunks of any size. */
export class MessageCollector {
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  #neededBytes = prefixBytes;

  /** @returns the complete messages; undefined if one is compressed, which is not supported. */
  add(chunk: Uint8Array): readonly Uint8Array[] | undefined {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;

    const messages: Uint8Array[] = [];
    while (this.#bytes >= this.#neededBytes) {
      const bytes = this.#joined();
      if (bytes[0] !== 0) return undefined;
      const length = new DataView(bytes.buffer, bytes.byteOffset).getUint32(1);
      this.#neededBytes = prefixBytes + length;
      if (bytes.length < this.#neededBytes) break;

      // The other transports also deliver a plain array, and not a Buffer.
      messages.push(new Uint8Array(bytes.buffer, bytes.byteOffset + prefixBytes, length));
      // An empty view would keep the whole chunk alive for as long as the stream is idle.
      this.#chunks = bytes.length > this.#neededBytes ? [bytes.subarray(this.#neededBytes)] : [];
      this.#bytes -= this.#neededBytes;
      this.#neededBytes = prefixBytes;
    }
    return messages;
  }

  #joined(): Uint8Array {
    const [only, ...more] = this.#chunks;
    if (only !== undefined && more.length === 0) return only;
    const joined = Buffer.concat(this.#chunks, this.#bytes);
    this.#chunks = [joined];
    return joined;
  }
}
