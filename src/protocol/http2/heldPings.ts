// Delays responses to PING until there is other output. Clients such as Go's send a PING for each
// response, to measure the path. An immediate reply would cost an extra write and wake-up for every
// call; here it is sent together with the call's response. It follows that output, which would
// otherwise trigger another PING. Keep-alive timeouts of gRPC clients are at least a second, so the
// delay (`pingHoldMs`) is harmless. This halves the socket writes for Go's client.
import type { Frame } from "./frames.ts";
import type { Timers } from "./timers.ts";

const payloadBytes = 8;

/** A connection as `HeldPings` sees it. */
export interface PingHolder {
  /** Sends the held response with the next flush. */
  releasePing(): void;
}

/** The held response of one connection, if any. */
export class HeldPing {
  readonly payload = Buffer.alloc(payloadBytes);
  isDelayed = false;
  /** Tick of the timer at which the delay began; -1 until then. */
  delayedSinceTick = 0;
  /** Whether the connection is in the list of `HeldPings`. */
  isListed = false;

  take({ bytes, from }: Frame): void {
    for (let i = 0; i < payloadBytes; i++) this.payload[i] = bytes[from + i] ?? 0;
    this.isDelayed = true;
    this.delayedSinceTick = -1;
  }
}

interface Held {
  readonly ping: HeldPing;
  readonly holder: PingHolder;
}

/** One timer for the held responses of all connections; none runs while nothing is held. */
export class HeldPings {
  readonly #timers: Timers;
  readonly #holdMs: number;
  #held: Held[] = [];
  #tick = 0;
  #cancelTimer: (() => void) | undefined;

  /** @param holdMs minimum delay of a response; the maximum is twice that. */
  constructor(timers: Timers, holdMs: number) {
    this.#timers = timers;
    this.#holdMs = holdMs;
  }

  /** Starts the delay, unless the response is already waiting. */
  hold(ping: HeldPing, holder: PingHolder): void {
    if (ping.delayedSinceTick < 0) ping.delayedSinceTick = this.#tick;
    if (ping.isListed) return;

    ping.isListed = true;
    this.#held.push({ ping, holder });
    this.#cancelTimer ??= this.#timers.after(this.#holdMs, () => this.#onTick());
  }

  close(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#held = [];
  }

  #onTick(): void {
    const held = this.#held;
    this.#held = [];
    for (const entry of held) {
      const { ping, holder } = entry;
      if (ping.isDelayed && ping.delayedSinceTick === this.#tick) {
        // Its delay began after the previous tick, so it may be shorter than the minimum.
        this.#held.push(entry);
      } else {
        ping.isListed = false;
        if (ping.isDelayed) holder.releasePing();
      }
    }

    this.#tick++;
    this.#cancelTimer =
      this.#held.length === 0 ? undefined : this.#timers.after(this.#holdMs, () => this.#onTick());
  }
}
