// Injects latency, jitter and a bandwidth limit into one direction of a link, which keeps order.
import type { LinkConditions } from "../../protocol/linkConditions.ts";
import { DelayQueue } from "./delayQueue.ts";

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
    const transmitMs = bytesPerSecond ? (1_000 * bytes) / bytesPerSecond : 0;
    this.#busyUntilMs = Math.max(nowMs, this.#busyUntilMs) + transmitMs;
    this.#queue.add(this.#busyUntilMs - nowMs + latencyMs + Math.random() * jitterMs, deliver);
  }

  /** Delivers the messages in transit immediately. */
  flush(): void {
    this.#queue.flush();
  }
}
