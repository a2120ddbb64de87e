// Polls one member's progress, response time and memory.
import { GrpcConnection } from "../load/grpcConnection.ts";
import { type Position, positionOf } from "../measure/position.ts";
import { anonMiB } from "../measure/usage.ts";
import { pause } from "../scale/callers.ts";

const everyMs = 20;

/** Sends one status request at a time, and reconnects after a failure. */
export class Observer {
  readonly #endpoint: string;
  readonly #pidOf: () => number;
  #isOver = false;
  #connection: GrpcConnection | undefined;
  readonly #terms = new Set<number>();
  #position: Position | undefined;
  #respondedMs = 0;
  #longestSilenceMs = 0;
  #peakAnonymousMiB = 0;
  readonly #ended: Promise<void>;

  /** @param pidOf of its process as it is now; 0: there is none. */
  constructor(endpoint: string, pidOf: () => number) {
    this.#endpoint = endpoint;
    this.#pidOf = pidOf;
    this.#ended = this.#run();
  }

  /** From the latest response, if any. */
  get position(): Position | undefined {
    return this.#position;
  }

  /** The slowest request after the first response. */
  get silentMsMax(): number {
    return this.#longestSilenceMs;
  }

  /** Of its process, memory excluding mapped files; the most that was seen. */
  get anonMiBMax(): number {
    return this.#peakAnonymousMiB;
  }

  get termCount(): number {
    return this.#terms.size;
  }

  async end(): Promise<void> {
    this.#isOver = true;
    this.#connection?.close();
    await this.#ended;
  }

  async #run(): Promise<void> {
    while (!this.#isOver) {
      this.#peakAnonymousMiB = Math.max(this.#peakAnonymousMiB, anonMiB(this.#pidOf()));
      const askedMs = performance.now();
      const position = await this.#readPosition().catch(() => undefined);
      const now = performance.now();
      if (position !== undefined) {
        if (this.#respondedMs > 0) {
          this.#longestSilenceMs = Math.max(this.#longestSilenceMs, now - askedMs);
        }
        this.#respondedMs = now;
        this.#position = position;
        this.#terms.add(position.term);
      }
      await pause(everyMs);
    }
  }

  async #readPosition(): Promise<Position> {
    if (this.#connection === undefined || this.#connection.isGone) {
      this.#connection = await GrpcConnection.open(this.#endpoint);
    }
    return await positionOf(this.#connection);
  }
}
