// Relays the bytes of one client connection, with injected faults. TLS passes through unchanged.
import type { Socket } from "node:net";
import type { ProxyConditions } from "../../protocol/faultProxy.ts";
import { SlowLink } from "../peers/slowLink.ts";

/** A sender is not read while more than this is in transit. */
const transitBytesMax = 1 << 20;
/** The memory that a chunk needs besides its bytes. */
const chunkCostBytes = 256;

export class ProxyConnection {
  /** The connection to the member's listener. */
  readonly upstream: Socket;
  readonly #client: Socket;
  readonly #directions: readonly Direction[];
  #isIsolated = false;
  #isAbandoned = false;

  constructor(client: Socket, upstream: Socket) {
    this.#client = client;
    this.upstream = upstream;
    this.#directions = [new Direction(client, upstream), new Direction(upstream, client)];

    // A request on a connection that the client gave up must not arrive after the isolation.
    const abandon = (): void => {
      if (!this.#isIsolated) return;
      this.#isAbandoned = true;
      client.destroy();
    };
    client.on("end", abandon).on("close", abandon);
  }

  update(conditions: ProxyConditions): void {
    this.#isIsolated = conditions.isIsolated;
    if (this.#isAbandoned && !this.#isIsolated) this.reset();
    for (const direction of this.#directions) direction.update(conditions);
  }

  /** Discards everything in transit. */
  reset(): void {
    // Node cannot reset a socket whose sending side is closed.
    if (this.#client.destroyed || this.#client.writableEnded) this.#client.destroy();
    else this.#client.resetAndDestroy();
    this.upstream.destroy();
  }
}

/** Data passes through the delay first, and is then held for as long as the client is isolated. */
class Direction {
  #delay: SlowLink | undefined;
  #held: (() => void)[] | undefined;

  constructor(source: Socket, sink: Socket) {
    let transitBytes = 0;
    source.on("data", (chunk: Buffer) => {
      const costBytes = chunk.length + chunkCostBytes;
      transitBytes += costBytes;
      if (transitBytes > transitBytesMax) source.pause();

      const onWritten = (): void => {
        transitBytes -= costBytes;
        if (transitBytes <= transitBytesMax) source.resume();
      };
      this.#send(chunk.length, () => sink.write(chunk, onWritten));
    });

    source.on("end", () => this.#send(0, () => sink.end()));
    source.on("close", () => this.#send(0, () => sink.destroySoon()));
    // An error needs no handling, since a "close" event follows.
    source.on("error", () => {});
  }

  update({ isIsolated, delay }: ProxyConditions): void {
    if (isIsolated) {
      this.#held ??= [];
    } else {
      for (const deliver of this.#held ?? []) deliver();
      this.#held = undefined;
    }

    if (JSON.stringify(delay) === JSON.stringify(this.#delay?.conditions)) return;
    this.#delay?.flush();
    this.#delay = delay && new SlowLink(delay);
  }

  #send(bytes: number, deliver: () => void): void {
    const arrive = (): void => {
      if (this.#held === undefined) deliver();
      else this.#held.push(deliver);
    };

    if (this.#delay === undefined) arrive();
    else this.#delay.send(bytes, arrive);
  }
}
