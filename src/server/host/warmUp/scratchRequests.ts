// The requests of a warm-up: puts, gets and guarded puts of single keys, as most clients send them.

import { Writer } from "../../../protocol/proto/writer.ts";
import { messagePrefixBytes } from "../../grpc/messageReader.ts";

export interface ScratchRequest {
  readonly path: string;
  /** The message with gRPC's prefix. */
  readonly body: Uint8Array;
}

/** Enough for the index to grow, and few enough for keys to be written again. */
const keyCount = 4_093;
/** Lengths of one byte and of two take different branches. */
const values = [Buffer.alloc(16, "v"), Buffer.alloc(200, "v"), Buffer.alloc(70, "v")] as const;

export class ScratchRequests {
  readonly #writer = new Writer();
  #count = 0;

  put(): ScratchRequest {
    this.#writePut(this.#nextKey());
    return this.#finish("/etcdserverpb.KV/Put");
  }

  get(options: { readonly serializable: boolean }): ScratchRequest {
    this.#writer.bool(0x38, options.serializable);
    this.#writer.bytes(0x0a, this.#nextKey());
    return this.#finish("/etcdserverpb.KV/Range");
  }

  /** A transaction that puts the key if its revision is greater than 0. */
  guardedPut(): ScratchRequest {
    const writer = this.#writer;
    const key = this.#nextKey();
    const success = writer.mark();
    this.#writePut(key);
    writer.message(0x12, success);
    writer.message(0x12, success);
    const compare = writer.mark();
    writer.integerPresent(0x30, 0);
    writer.bytes(0x1a, key);
    writer.integer(0x10, 2);
    writer.integer(0x08, 1);
    writer.message(0x0a, compare);
    return this.#finish("/etcdserverpb.KV/Txn");
  }

  #nextKey(): Uint8Array {
    return Buffer.from(`key/${(++this.#count * 1_543) % keyCount}`);
  }

  #writePut(key: Uint8Array): void {
    this.#writer.bytes(0x12, values[this.#count % values.length] ?? values[0]);
    this.#writer.bytes(0x0a, key);
  }

  #finish(path: string): ScratchRequest {
    const message = this.#writer.finish();
    const body = Buffer.allocUnsafe(messagePrefixBytes + message.length);
    body[0] = 0;
    body.writeUInt32BE(message.length, 1);
    body.set(message, messagePrefixBytes);
    return { path, body };
  }
}
