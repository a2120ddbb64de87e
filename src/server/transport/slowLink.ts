// Injects latency, jitter and a bandwidth limit into one direction of a link. Order is kept, as in
// TCP.
import { DelayQueue } from "./delayQueue.ts";

export interface LinkConditions {
  /** Delay of every message. */
  readonly latencyMs?: number;
  /** Maximum additional random delay. */
  readonly jitterMs?: number;
  /** Bandwidth limit. Default, or 0: none. */
  readonly bytesPerSecond?: number;
}

export class SlowLink {
  readonly conditions: LinkConditions;
  readonly #queue = new DelayQueue();
  #busyUntilMs = 0;

  constructor(conditions: LinkConditions) {
    this.conditions = conditions;
  }

  send(bytes: number, deliver: () => void): void {
    const { latencyMs = 0, jitterMs = 0, bytesPerSecond } = this.conditions;
    const nowMs = performance.now();
    this.#busyUntilMs =
      Math.max(nowMs, this.#busyUntilMs) + (bytesPerSecond ? (1_000 * bytes) / bytesPerSecond : 0);
    this.#queue.add(this.#busyUntilMs - nowMs + latencyMs + Math.random() * jitterMs, deliver);
  }

  /** Delivers the messages in transit immediately. */
  flush(): void {
    this.#queue.flush();
  }
}
