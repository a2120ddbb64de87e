// The transport of a simulated connection, with what each platform can tell about its progress.
import { emptyBytes } from "../../../src/base/bytes.ts";
import { StatusCode } from "../../../src/base/errors.ts";
import {
  type CallHead,
  type ReturnedRequest,
  type Transport,
  type TransportListener,
  whenClosed,
} from "../../../src/client/connection/transport.ts";
import type { ConnectFailure, ConnectStep } from "../../../src/net/connectFailure.ts";
import { BatchWriter, type OpenHead } from "../../../src/protocol/batch/callBatch.ts";
import type { Packet, Receiver, SimSocket } from "./network.ts";
import type { VirtualTime, VirtualTimer } from "./virtualTime.ts";

/** A browser reports only complete messages. Commands and the gateway use gRPC. */
export type Platform = "node" | "browser" | "grpc";

interface Attempt {
  readonly time: VirtualTime;
  readonly owner: string;
  readonly platform: Platform;
  readonly timeoutMs: number;
}

const draining = { code: StatusCode.unavailable, message: "the connection is draining" };

/** No stream has this ID, so the client ignores its messages. */
const unusedId = 2 ** 30;
/** Shorter messages take no time on a link. */
const countedBytesMin = 1_000;
const batchWriter = new BatchWriter();

/** The model also runs with earlier commits, which lack the class. */
export const modelFailure = (step: ConnectStep, code: string, message: string): ConnectFailure =>
  Object.assign(new Error(message), { step, code, proxyNote: "" });

export class ClientSide implements Transport {
  readonly isGrpc: boolean;
  readonly hidesProgress: boolean;
  cancelCount = 0;
  /** Whether the open socket keeps the process alive. */
  isHeld = false;
  hasSentPut = false;

  readonly #socket: SimSocket;
  readonly #listener: TransportListener;
  readonly #time: VirtualTime;
  readonly #handshakeTimer: VirtualTimer;
  readonly #paths: string[] = [];
  /** The calls and streams so far, if the transport is gRPC. */
  readonly #requests: ReturnedRequest[] = [];
  #isDraining = false;
  /** What has arrived of the current message. */
  #messageBytes = 0;

  constructor(socket: SimSocket, listener: TransportListener, attempt: Attempt) {
    const { time, owner, platform, timeoutMs } = attempt;
    this.#socket = socket;
    this.#listener = listener;
    this.#time = time;
    this.isGrpc = platform === "grpc";
    this.hidesProgress = platform === "browser";
    const onTimeout = (): void =>
      listener.onClose(modelFailure("upgrade", "TIMEOUT", "the handshake timed out"));
    const onClose = (message: string): void =>
      listener.onClose(modelFailure("open", "CLOSED", message));
    this.#handshakeTimer = time.after(timeoutMs, onTimeout);

    socket.on("data", (packet) => this.#onPacket(packet));
    socket.on("end", () => onClose("the server closed the connection"));
    socket.on("close", () => onClose("the connection was lost"));
    whenClosed(listener, () => socket.destroy());

    const greeting = { owner, connection: listener, isWebSocket: !this.isGrpc };
    socket.write({ bytes: 100, atMember: (member) => member.onGreeting(greeting) });
    socket.resume();
  }

  get callsMax(): number {
    return this.#isDraining && this.isGrpc ? 0 : 2_000;
  }

  #onPacket({ atClient, marks, bytes, acceptedCount }: Packet): void {
    const listener = this.#listener;
    if (listener.signal.aborted) return;

    if (marks === "greeting") {
      this.#handshakeTimer.run = undefined;
      this.isHeld = true;
      listener.onOpen(this);
    }
    if (marks === "goAway") this.#isDraining = true;

    if (atClient !== undefined || this.isGrpc) listener.onActivity();
    atClient?.(listener);
    if (marks === "goAway") this.#onGoAway(acceptedCount);
    this.#messageBytes += bytes;
    if (atClient !== undefined) this.#onMessageEnd();
    // The client closes a draining WebSocket after the batch that completes its calls.
    if (this.#isDraining && !this.isGrpc) listener.onBatch(emptyBytes);
  }

  #onGoAway(acceptedCount = Number.POSITIVE_INFINITY): void {
    const unprocessed = this.#requests.splice(acceptedCount);
    // In a comparison with 0.18.0, the transport cancels the accepted streams too.
    const leavesStreams = Reflect.has(this.#listener, "onRefused");
    const streams = this.#requests.filter(({ message }) => message === undefined && !leavesStreams);
    for (const { id } of streams) this.cancel(id);

    if (this.isGrpc) this.#send((member) => member.onDrainAcknowledged());
    this.#giveBack([...unprocessed, ...streams]);
  }

  #giveBack(requests: readonly ReturnedRequest[]): void {
    // In a comparison with 0.17.0, the requests fail as with the gRPC transport of that release.
    const takesRequestsBack = Reflect.has(this.#listener, "hasAcceptedRequest");
    if (takesRequestsBack || !this.isGrpc) {
      this.#listener.onGoAway(requests);
    } else {
      for (const { id } of requests) this.#listener.onFailure(id, draining);
    }
  }

  /** A browser learns how much it has received only from the size of its batches. */
  #onMessageEnd(): void {
    const bytes = this.#messageBytes;
    this.#messageBytes = 0;
    if (!this.hidesProgress || bytes < countedBytesMin) return;

    batchWriter.message(unusedId, new Uint8Array(bytes));
    this.#listener.onBatch(batchWriter.finish());
  }

  #send(atMember: (member: Receiver) => void): void {
    this.#socket.write({ bytes: 20, atMember });
  }

  define(method: number, path: string): void {
    this.#paths[method] = path;
  }

  header(name: string, value: string): void {
    this.#send((member) => member.onHeader(name, value));
  }

  call(head: CallHead, message: Uint8Array): void {
    const kept = Uint8Array.prototype.slice.call(message);
    if (!this.#begin({ id: head.id, message: kept })) return;

    const path = this.#paths[head.method] ?? "";
    this.hasSentPut ||= path === "/etcdserverpb.KV/Put";
    const atMember = (member: Receiver): void => member.onCall(head, path, kept);
    this.#socket.write({ bytes: 20 + message.length, path, atMember });
  }

  open(head: OpenHead): void {
    if (!this.#begin({ id: head.id })) return;

    const path = this.#paths[head.method] ?? "";
    this.#socket.write({ bytes: 20, path, atMember: (member) => member.onOpen(head, path) });
  }

  /** @returns false if the connection is draining, and returns the request. */
  #begin(request: ReturnedRequest): boolean {
    if (this.callsMax === 0) this.#time.after(0, () => this.#giveBack([request]));
    else if (this.isGrpc) this.#requests.push(request);
    return this.callsMax > 0;
  }

  cancel(id: number): void {
    this.cancelCount++;
    this.#send((member) => member.onCancel(id));
  }

  message(id: number, message: Uint8Array): void {
    const kept = Uint8Array.from(message);
    this.#send((member) => member.onMessage(id, kept));
  }

  /** A WebSocket gets heartbeats instead. */
  ping(): void {
    if (!this.isGrpc) return;
    this.#socket.write({ bytes: 17, marks: "ping", atMember: (member) => member.onPing() });
  }

  progress(): number {
    return this.hidesProgress ? 0 : this.#socket.bytesRead;
  }

  hold(isHeld: boolean): void {
    this.isHeld = isHeld;
  }

  end(): void {}

  credit(): void {}

  flush(): void {}
}
