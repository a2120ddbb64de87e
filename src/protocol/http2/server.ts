// The HTTP/2 connections of a listener: flushing, timeouts and shutdown.
import type { Duplex } from "node:stream";
import { ClientMemory } from "../memory/clientMemory.ts";
import { Connection, type ConnectionHost } from "./connection.ts";
import { HeldPings } from "./heldPings.ts";
import type { Http2Limits } from "./limits.ts";
import { ChunkPool } from "./output.ts";
import type { DefaultFields } from "./responseBlocks.ts";
import type { RequestHandler } from "./stream.ts";
import type { Timers } from "./timers.ts";

export interface Http2ServerOptions {
  readonly handler: RequestHandler;
  readonly defaultFields: DefaultFields;
  readonly limits: Http2Limits;
  /** Default: memory of its own, with the same limits. */
  readonly memory?: ClientMemory | undefined;
  readonly timers: Timers;
  /** Asks the owner to call `flush` once, at the end of the turn. */
  readonly requestFlush: () => void;
}

const sweepEveryMs = 1000;

export class Http2Server {
  readonly #options: Http2ServerOptions;
  readonly #host: ConnectionHost;
  readonly #connections = new Set<Connection>();
  #dirty: Connection[] = [];
  #cancelSweep: (() => void) | undefined;
  #sweptMs = 0;
  /** This callback is set when the shutdown begins. */
  #onEmpty: (() => void) | undefined;

  constructor(options: Http2ServerOptions) {
    const { limits } = options;
    this.#options = options;
    this.#host = {
      limits,
      handler: options.handler,
      defaultFields: options.defaultFields,
      pool: new ChunkPool(),
      timers: options.timers,
      memory: options.memory ?? new ClientMemory(limits),
      heldPings: new HeldPings(options.timers, limits.pingHoldMs),
      writtenBytes: 0,
      onDirty: (connection) => this.#onDirty(connection),
      onClosed: (connection) => this.#onClosed(connection),
    };
  }

  /** Bytes written to all connections so far. */
  get writtenBytes(): number {
    return this.#host.writtenBytes;
  }

  /** Whether a client may not have received all of its responses yet. */
  get hasOutputInTransit(): boolean {
    return [...this.#connections].some((connection) => connection.hasOutputInTransit);
  }

  /** Serves HTTP/2 on the socket; `first` was already read from it. */
  accept(socket: Duplex, first: Buffer, callerName?: string): void {
    if (this.#onEmpty !== undefined) {
      socket.destroy();
      return;
    }

    this.#host.memory.divideAmong(this.#connections.size + 1);
    const connection = new Connection(socket, this.#host, callerName);
    this.#connections.add(connection);
    this.#planSweep();
    connection.start(first);
  }

  /** Writes the output of the turn, once per connection. */
  flush(): void {
    const dirty = this.#dirty;
    if (dirty.length === 0) return;
    this.#dirty = [];
    for (const connection of dirty) connection.flush();
  }

  /**
   * Lets open requests finish for at most `graceMs`, then closes all connections and calls `done`
   * once. New connections are closed at once.
   */
  shutdown(graceMs: number, done: () => void): void {
    let cancelTimer = (): void => {};
    this.#onEmpty = () => {
      cancelTimer();
      this.#cancelSweep?.();
      this.#cancelSweep = undefined;
      done();
    };

    for (const connection of [...this.#connections]) connection.drain();
    if (this.#connections.size === 0) {
      this.#onEmpty();
      return;
    }

    if (graceMs > 0) cancelTimer = this.#options.timers.after(graceMs, () => this.#destroyAll());
    else this.#destroyAll();
  }

  #destroyAll(): void {
    for (const connection of [...this.#connections]) connection.destroy();
  }

  #onDirty(connection: Connection): void {
    this.#dirty.push(connection);
    if (this.#dirty.length === 1) this.#options.requestFlush();
  }

  #onClosed(connection: Connection): void {
    this.#connections.delete(connection);
    this.#host.memory.divideAmong(this.#connections.size);
    if (this.#connections.size > 0) return;
    this.#host.heldPings.close();
    this.#onEmpty?.();
  }

  #planSweep(): void {
    if (this.#cancelSweep !== undefined) return;
    this.#sweptMs = this.#options.timers.nowMs();
    this.#cancelSweep = this.#options.timers.after(sweepEveryMs, () => this.#sweep());
  }

  // One timer for all connections; none runs without connections.
  #sweep(): void {
    const nowMs = this.#options.timers.nowMs();
    const elapsedMs = nowMs - this.#sweptMs;
    this.#host.memory.sweep(nowMs);
    this.#host.memory.divideAmong(this.#connections.size);
    for (const connection of [...this.#connections]) connection.sweep(nowMs, elapsedMs);

    this.#cancelSweep = undefined;
    if (this.#connections.size > 0) this.#planSweep();
  }
}
