// A member and its gRPC clients, joined by a network in memory that counts round trips.
import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { asBuffer, copyBytes } from "../../src/base/bytes.ts";
import { unlimitedMemory } from "../../src/base/memory/memoryBudget.ts";
import {
  connectionPreface,
  Flag,
  type Frame,
  FrameType,
  framePayloadBytesMax,
  Http2FrameReader,
  initialWindowBytes,
  Setting,
} from "../../src/protocol/http2/frames.ts";
import { HpackDecoder } from "../../src/protocol/http2/hpack.ts";
import { defaultHttp2Limits } from "../../src/protocol/http2/limits.ts";
import { Http2Server } from "../../src/protocol/http2/server.ts";
import { ClientMemory } from "../../src/protocol/memory/clientMemory.ts";
import { defaultGrpcLimits } from "../../src/server/grpc/exchange.ts";
import { GrpcServer } from "../../src/server/grpc/server.ts";
import { usualFields } from "../../src/server/grpc/status.ts";
import { ManualTimers } from "../protocol/http2/manualTimers.ts";
import { frameBytes, grpcHeaders, grpcMessage, setting, u32 } from "../protocol/http2/rawPeer.ts";
import { BufferPools } from "../support/bufferPools.ts";
import { encodeMessage } from "../support/messages.ts";
import { LocalServer } from "./localServer.ts";

export interface Request {
  readonly head: Buffer;
  readonly body: Buffer;
  readonly isStream: boolean;
}

/** @param method as in "KV/Put". */
export const requestOf = (method: string, fields: object): Request => ({
  head: grpcHeaders(`/etcdserverpb.${method}`),
  body: grpcMessage(encodeMessage(`${method.split("/")[1]}Request`, fields)),
  isStream: method === "Watch/Watch",
});

export interface Call {
  readonly request: Request;
  sentBytes: number;
  creditBytes: number;
  receivedBytes: number;
  status?: string | undefined;
}

const receiveWindowBytes = 1 << 30;

/** The bytes that a socket receives are never in Node's pool of buffers. */
const asReceived = (bytes: Uint8Array): Buffer => asBuffer(copyBytes(bytes));

/** Sends as much as flow control allows. */
export class LockstepClient {
  /** In the order in which their responses began. */
  readonly answered: Call[] = [];
  /** How often the server has written to the socket. */
  writeCount = 0;
  /** While it is set, no write to the socket completes. */
  isStalled = false;
  readonly socket = new Duplex({
    read() {},
    writev: (chunks, done) => {
      if (this.isStalled) return;
      this.writeCount++;
      for (const { chunk } of chunks) this.#reader.push(asReceived(chunk), 0, this);
      done();
    },
  });
  readonly #reader = new Http2FrameReader();
  readonly #decoder = new HpackDecoder({ listBytesMax: 1 << 20 });
  readonly #calls = new Map<number, Call>();
  readonly #output = [
    frameBytes(FrameType.settings, 0, 0, setting(Setting.initialWindowSize, receiveWindowBytes)),
    frameBytes(FrameType.windowUpdate, 0, 0, u32(receiveWindowBytes)),
  ];
  #lastId = -1;
  #windowBytes = initialWindowBytes;
  #streamWindowBytes = initialWindowBytes;

  start(request: Request): Call {
    const call = { request, sentBytes: 0, creditBytes: 0, receivedBytes: 0 };
    this.#lastId += 2;
    this.#calls.set(this.#lastId, call);
    this.#output.push(frameBytes(FrameType.headers, Flag.endHeaders, this.#lastId, request.head));
    return call;
  }

  takeOutput(): readonly Buffer[] {
    for (const [id, call] of this.#calls) this.#frameBody(id, call);
    return this.#output.splice(0);
  }

  onFrame({ type, flags, streamId, bytes, from, to }: Frame): boolean {
    const call = this.#calls.get(streamId);
    assert.notEqual(type, FrameType.goaway);
    if (type === FrameType.headers) this.#decoder.decode(bytes, from, to);
    if (streamId === 0) this.#onControl(type, flags, bytes.subarray(from, to));
    if (call === undefined) return true;
    if (type === FrameType.windowUpdate) {
      call.creditBytes += bytes.readUInt32BE(from);
    } else if (type === FrameType.data) {
      call.receivedBytes += to - from;
    } else if (type === FrameType.rstStream) {
      call.status = "reset";
    } else if (flags & Flag.endStream) {
      call.status = this.#decoder.fields.find(({ name }) => name === "grpc-status")?.value;
    } else {
      this.answered.push(call);
    }
    if (call.status !== undefined) this.#calls.delete(streamId);
    return true;
  }

  #onControl(type: number, flags: number, payload: Buffer): void {
    if (type === FrameType.windowUpdate) this.#windowBytes += payload.readUInt32BE(0);
    if (type !== FrameType.settings || flags & Flag.ack) return;
    if (payload.readUInt16BE(0) === Setting.initialWindowSize) {
      this.#streamWindowBytes = payload.readUInt32BE(2);
    }
    this.#output.push(frameBytes(FrameType.settings, Flag.ack, 0, Buffer.alloc(0)));
  }

  #frameBody(id: number, call: Call): void {
    const { body, isStream } = call.request;
    for (;;) {
      const from = call.sentBytes;
      const to = Math.min(
        body.length,
        this.#streamWindowBytes + call.creditBytes,
        from + Math.min(this.#windowBytes, framePayloadBytesMax),
      );
      if (to <= from) return;
      call.sentBytes = to;
      this.#windowBytes -= to - from;
      const flags = to === body.length && !isStream ? Flag.endStream : 0;
      this.#output.push(frameBytes(FrameType.data, flags, id, body.subarray(from, to)));
    }
  }
}

export class LockstepNetwork {
  readonly server: LocalServer;
  readonly memory: ClientMemory;
  /** The most that any account of the clients has used, as a part of its limit. */
  peakShare = 0;
  /** The member is busy: each round trip fills a pool of buffers. */
  readonly pools = new BufferPools();
  readonly #timers = new ManualTimers();
  readonly #http2: Http2Server;
  readonly #clients: LockstepClient[] = [];
  #needsFlush = false;

  constructor(budgetBytes: number) {
    this.server = new LocalServer({ memory: { ...unlimitedMemory, bytes: budgetBytes } });
    const { id, service } = this.server.cluster.leader();
    this.memory = new ClientMemory(defaultHttp2Limits, { accounts: service.limits });
    this.#http2 = new Http2Server({
      handler: new GrpcServer({
        methods: this.server.methods.get(id) ?? assert.fail(),
        limits: defaultGrpcLimits,
        timers: this.#timers,
        onInternalError: assert.ifError,
      }),
      defaultFields: usualFields,
      limits: defaultHttp2Limits,
      memory: this.memory,
      timers: this.#timers,
      requestFlush: () => {
        this.#needsFlush = true;
      },
    });
    this.server.cluster.onStep = () => this.#flush();
  }

  async connect(count: number): Promise<LockstepClient[]> {
    const clients = Array.from({ length: count }, () => new LockstepClient());
    for (const { socket } of clients) this.#http2.accept(socket, Buffer.from(connectionPreface));
    this.#clients.push(...clients);
    await this.roundTrip();
    await this.roundTrip();
    return clients;
  }

  /**
   * All clients send at once, and the member does all that it can without hearing from them again.
   */
  async roundTrip(): Promise<void> {
    for (const client of this.#clients) {
      for (const frame of client.takeOutput()) client.socket.push(asReceived(frame));
    }
    do {
      this.server.cluster.settle();
      await setImmediate();
    } while (this.#needsFlush);
    this.pools.fill();
  }

  /** Requires that the calls succeed. @returns the number of round trips. */
  async finish(calls: readonly Call[]): Promise<number> {
    let count = 0;
    for (; calls.some(({ status }) => status === undefined); count++) {
      assert.ok(count < 1_000, "the calls finish");
      await this.roundTrip();
    }
    assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set(["0"]));
    return count;
  }

  async pass(ms: number): Promise<void> {
    this.#timers.advance(ms);
    await this.roundTrip();
  }

  #flush(): void {
    const { unfinishedRequests, openCalls, responses } = this.memory;
    for (const { used, usedMax } of [unfinishedRequests, openCalls, responses.budget]) {
      this.peakShare = Math.max(this.peakShare, used / usedMax);
    }
    this.#needsFlush = false;
    this.#http2.flush();
  }
}
