// A gRPC client without a socket. It sends the frames that stock clients send, so that V8 compiles
// the same branches of the listener, and only counts the responses.
import { Duplex } from "node:stream";
import {
  connectionPreface,
  Flag,
  type Frame,
  FrameType,
  Http2FrameReader,
} from "../../../protocol/http2/frames.ts";
import { staticTable } from "../../../protocol/http2/hpackTable.ts";
import { ChunkPool, Output } from "../../../protocol/http2/output.ts";
import { type FieldPair, storedFields } from "../../../protocol/http2/responseBlocks.ts";
import type { ScratchRequest } from "./scratchRequests.ts";

const nothing = Buffer.alloc(0);
const pingPayload = Buffer.alloc(8);
const indexed = 0x80;
/** `:method: POST` and `:scheme: http` of the static table. */
const postOverHttp = [indexed | 3, indexed | 6];

export class ScratchCaller {
  /** The member's end of the connection. */
  readonly socket: Duplex;
  readonly #out = new Output(new ChunkPool());
  /** Header blocks by path. */
  readonly #heads = new Map<string, Uint8Array>();
  #nextStreamId = 1;
  #openCalls = 0;
  #receivedBytes = 0;
  #onResponse = (): void => {};
  /** Calls that were answered with a message, not with an error. */
  servedCalls = 0;

  constructor() {
    const reader = new Http2FrameReader();
    this.socket = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _encoding, done) => {
        reader.push(chunk, 0, this);
        done();
      },
    });
    this.socket.on("close", () => this.#onResponse());
    this.socket.push(connectionPreface);
    this.#out.frame(FrameType.settings, Flag.none, 0, nothing);
    this.#out.frame(FrameType.settings, Flag.ack, 0, nothing);
  }

  /** Sends the requests in one chunk. Resolves when all are answered, or the connection is closed. */
  call(requests: readonly ScratchRequest[]): Promise<void> {
    if (this.socket.destroyed) return Promise.resolve();
    const out = this.#out;
    if (this.#receivedBytes > 0) {
      out.windowUpdate(0, this.#receivedBytes);
      out.frame(FrameType.ping, Flag.none, 0, pingPayload);
      this.#receivedBytes = 0;
    }
    for (const { path, body } of requests) {
      out.frame(FrameType.headers, Flag.endHeaders, this.#nextStreamId, this.#headOf(path));
      out.frame(FrameType.data, Flag.endStream, this.#nextStreamId, body);
      this.#nextStreamId += 2;
    }
    this.#openCalls = requests.length;
    return new Promise((resolve) => {
      this.#onResponse = resolve;
      const chunks = out.take();
      this.socket.push(Buffer.concat(chunks));
      out.giveBack(chunks);
    });
  }

  /** Called by the frame reader. */
  onFrame({ type, flags, from, to }: Frame): boolean {
    if (type === FrameType.data) {
      this.#receivedBytes += to - from;
      this.servedCalls++;
    } else if (type === FrameType.headers && flags & Flag.endStream) {
      if (--this.#openCalls === 0) this.#onResponse();
    }
    return true;
  }

  /** The first call of a path stores its fields in the member's table; later ones refer to them. */
  #headOf(path: string): Uint8Array {
    const known = this.#heads.get(path);
    if (known !== undefined) return known;
    const fields: readonly FieldPair[] = [
      [":path", path],
      [":authority", "scratch"],
      ["content-type", "application/grpc"],
      ["te", "trailers"],
    ];
    // New fields take the lowest indexes, and move the older ones up.
    for (const [other, head] of this.#heads) {
      const moved = head.map((byte, at) =>
        at < postOverHttp.length ? byte : byte + fields.length,
      );
      this.#heads.set(other, moved);
    }
    const indexes = fields.map((_, at) => indexed | (staticTable.length + fields.length - at));
    this.#heads.set(path, Buffer.from([...postOverHttp, ...indexes]));
    return Buffer.concat([Buffer.from(postOverHttp), storedFields(fields)]);
  }
}
