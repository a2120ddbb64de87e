// Connections that carry packets in order, with the delay and the speed of a link.
import { EventEmitter } from "node:events";
import { Socket } from "node:net";
import type { CallHead, TransportListener } from "../../../src/client/connection/transport.ts";
import type { OpenHead } from "../../../src/protocol/batch/callBatch.ts";
import type { Side } from "./cluster.ts";
import type { VirtualTime } from "./virtualTime.ts";

export interface Greeting {
  readonly owner: string;
  /** The client's record of the connection. */
  readonly connection: object;
  readonly isWebSocket: boolean;
}

/** What a client can send to a member. */
export interface Receiver extends Side {
  onGreeting(greeting: Greeting): void;
  onHeader(name: string, value: string): void;
  onCall(head: CallHead, path: string, message: Uint8Array): void;
  onOpen(head: OpenHead, path: string): void;
  onMessage(id: number, message: Uint8Array): void;
  onCancel(id: number): void;
  onPing(): void;
  onDrainAcknowledged(): void;
}

/** A packet has an effect on its receiver, unless it is an early part of a long message. */
export interface Packet {
  readonly bytes: number;
  readonly atMember?: (side: Receiver) => void;
  readonly atClient?: (listener: TransportListener) => void;
  /** A member's first packet completes the handshake, and a later one may announce its stop. */
  readonly marks?: "greeting" | "goAway" | "ping";
  /** With "goAway": the number of requests that the server processes. Default: all. */
  readonly acceptedCount?: number;
  /** The path of a call or stream, which a proxy may examine. */
  readonly path?: string;
}

const packetBytesMax = 16_384;

/** All connections of a link share its speed. */
export class Link {
  delayMs = 1;
  bytesPerMs = Number.POSITIVE_INFINITY;
  readonly #busyCounts = { up: 0, down: 0 };

  /** @returns the time for which the packet occupies its connection. */
  begin(direction: "up" | "down", bytes: number): number {
    this.#busyCounts[direction]++;
    return (bytes * this.#busyCounts[direction]) / this.bytesPerMs;
  }

  end(direction: "up" | "down"): void {
    this.#busyCounts[direction]--;
  }
}

/** One end of a connection, with the parts of a `Socket` that the gateway uses. */
export class SimSocket {
  peer: SimSocket = this;
  /** The socket whose data is piped into this one. */
  source: SimSocket | undefined;
  bytesRead = 0;
  bytesWritten = 0;
  destroyed = false;
  readableEnded = false;
  writableEnded = false;

  readonly #events = new EventEmitter();
  readonly #time: VirtualTime;
  readonly #link: Link;
  readonly #direction: "up" | "down";
  readonly #unsent: (Packet | "end")[] = [];
  #isSending = false;
  #lastArrivalMs = 0;
  /** What has arrived while nobody reads. */
  #unread: (Packet | "end")[] | undefined = [];
  #destination: SimSocket | undefined;

  constructor(time: VirtualTime, link: Link, direction: "up" | "down") {
    this.#time = time;
    this.#link = link;
    this.#direction = direction;
  }

  get delayMs(): number {
    return this.#link.delayMs;
  }

  get asSocket(): Socket {
    return this as unknown as Socket;
  }

  on(event: string, listener: (packet: Packet) => void): this {
    this.#events.on(event, listener);
    return this;
  }

  off(event: string, listener: (packet: Packet) => void): this {
    this.#events.off(event, listener);
    return this;
  }

  setTimeout(): void {}

  pipe(destination: SimSocket): void {
    this.#destination = destination;
    destination.source = this;
    this.#time.after(0, () => this.resume());
  }

  unpipe(): this {
    this.#destination = undefined;
    return this;
  }

  pause(): void {
    this.#unread ??= [];
  }

  resume(): void {
    const unread = this.#unread ?? [];
    this.#unread = undefined;
    for (const item of unread) this.#receive(item);
  }

  write(packet: Packet): void {
    if (this.destroyed || this.writableEnded) return;
    this.bytesWritten += packet.bytes;

    let restBytes = packet.bytes;
    for (; restBytes > packetBytesMax; restBytes -= packetBytesMax) {
      this.#unsent.push({ bytes: packetBytesMax });
    }
    this.#unsent.push(restBytes === packet.bytes ? packet : { ...packet, bytes: restBytes });
    this.#send();
  }

  end(): void {
    if (this.destroyed || this.writableEnded) return;
    this.writableEnded = true;
    this.#unsent.push("end");
    this.#send();
    if (this.readableEnded) this.#close();
  }

  /** As with a kernel, what was written still arrives. */
  destroy(): void {
    this.end();
    this.#close();
  }

  resetAndDestroy(): void {
    if (this.destroyed) return;
    this.#unsent.length = 0;
    this.#close();
    this.#arrive(() => this.peer.#close());
  }

  #close(): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.#time.after(0, () => this.#events.emit("close"));
  }

  #send(): void {
    while (!this.#isSending) {
      const item = this.#unsent.shift();
      if (item === undefined) return;

      const deliver = (): void => this.#arrive(() => this.peer.#receive(item));
      // The time for a short packet is negligible.
      if (item === "end" || item.bytes < 1_000) {
        deliver();
        continue;
      }

      this.#isSending = true;
      this.#time.after(this.#link.begin(this.#direction, item.bytes), () => {
        this.#link.end(this.#direction);
        this.#isSending = false;
        // A closed socket responds to data with a reset.
        if (this.peer.destroyed) {
          this.#unsent.length = 0;
          this.resetAndDestroy();
        } else {
          deliver();
        }
        this.#send();
      });
    }
  }

  #arrive(run: () => void): void {
    const { nowMs } = this.#time;
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, Math.ceil(nowMs + this.#link.delayMs));
    this.#time.at(this.#lastArrivalMs, run);
  }

  #receive(item: Packet | "end"): void {
    if (this.destroyed) return;

    if (this.#unread !== undefined) {
      this.#unread.push(item);
    } else if (item === "end") {
      this.readableEnded = true;
      this.#events.emit("end");
      this.#destination?.end();
      if (this.writableEnded) this.#close();
    } else {
      this.bytesRead += item.bytes;
      this.#events.emit("data", item);
      this.#destination?.write(item);
    }
  }
}

// The gateway tells TCP from a tunnel with `instanceof`.
Object.setPrototypeOf(SimSocket.prototype, Socket.prototype);

/** @returns the client's end. Both ends are paused. */
export function createConnection(time: VirtualTime, link: Link): SimSocket {
  const near = new SimSocket(time, link, "up");
  const far = new SimSocket(time, link, "down");
  near.peer = far;
  far.peer = near;
  return near;
}
