// HPACK request headers (RFC 7541). Like stock clients, it sends a field once and then its index.
import {
  type FieldPair,
  literalFields,
  storedFields,
} from "../../src/protocol/http2/responseBlocks.ts";
import { markHeader } from "../../src/protocol/stages.ts";

const defaultTableBytes = 4096;
const entryOverheadBytes = 32;
const firstDynamicIndex = 62;
/** This limit keeps every index within one byte. */
const entriesMax = 64;

export class RequestHeaders {
  readonly #fields: readonly FieldPair[];
  /** The server's dynamic table, newest first. Nothing is evicted. */
  readonly #table: string[] = [];
  readonly #blocks = new Map<string, Buffer>();
  #freeBytes = defaultTableBytes;

  constructor({ protocol, host }: URL, token: string | undefined) {
    const fields: FieldPair[] = [
      [":method", "POST"],
      [":scheme", protocol.slice(0, -1)],
      [":authority", host],
      ["content-type", "application/grpc"],
      ["te", "trailers"],
    ];
    if (token) fields.push(["token", token]);
    this.#fields = fields;
  }

  /** Applies the server's table size, which it announces before the first request. */
  limit(tableBytes: number): void {
    this.#freeBytes = Math.min(this.#freeBytes, tableBytes);
  }

  of(path: string): Buffer {
    const cached = this.#blocks.get(path);
    if (cached) return cached;

    const entries = this.#table.length;
    const fields: readonly FieldPair[] = [[":path", path], ...this.#fields];
    const block = Buffer.concat(fields.map((field) => this.#encode(field)));

    // New entries renumber the old ones, which invalidates the cached blocks.
    if (this.#table.length === entries) this.#blocks.set(path, block);
    else this.#blocks.clear();
    return block;
  }

  marked(path: string, mark: string): Buffer {
    return Buffer.concat([this.of(path), literalFields([[markHeader, mark]])]);
  }

  #encode(field: FieldPair): Buffer {
    const entry = field.join("");
    const at = this.#table.indexOf(entry);
    if (at >= 0) return Buffer.from([0x80 | (firstDynamicIndex + at)]);

    const bytes = entry.length + entryOverheadBytes;
    if (bytes > this.#freeBytes || this.#table.length === entriesMax) return literalFields([field]);

    this.#freeBytes -= bytes;
    this.#table.unshift(entry);
    return storedFields([field]);
  }
}
