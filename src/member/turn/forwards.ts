// The batches from followers that wait for the leader's next round. Followers do not know how far the
// leader's store is behind, so the leader delays their batches for a limited time while it lacks space.
import type { MemberId } from "../../base/brand.ts";
import { totalBytes } from "../../base/bytes.ts";
import type { Message } from "../../raft/message.ts";

export type Forward = Extract<Message, { readonly kind: "forward" }>;

/** Whether batches of this size must wait for the store, whose progress causes a turn. */
export type MustHold = (bytes: number, waitedTicks: number) => boolean;

export class Forwards {
  bytes = 0;
  readonly #mustHold: MustHold;
  #messages: Forward[] = [];
  /** Since the list was last empty. */
  #ticks = 0;

  constructor(mustHold: MustHold = () => false) {
    this.#mustHold = mustHold;
  }

  get isEmpty(): boolean {
    return this.#messages.length === 0;
  }

  /** Whether some of the batches must wait. */
  get isHolding(): boolean {
    return !this.isEmpty && this.#mustHold(this.bytes, this.#ticks);
  }

  /** Whether `takeDue` would return something. */
  get hasDue(): boolean {
    return this.isHolding ? this.#dueSender() !== undefined : !this.isEmpty;
  }

  add(forward: Forward): void {
    this.#messages.push(forward);
    this.bytes += totalBytes(forward.datas);
  }

  tick(): void {
    if (!this.isEmpty) this.#ticks++;
  }

  /** Takes all batches, or else those of one follower that need not wait, in their order. */
  takeDue(): readonly Forward[] {
    const messages = this.#messages;
    const { isHolding } = this;
    const sender = isHolding ? this.#dueSender() : undefined;
    this.#messages = [];
    this.bytes = 0;
    if (!isHolding) {
      this.#ticks = 0;
      return messages;
    }
    for (const message of messages) if (message.from !== sender) this.add(message);
    return messages.filter(({ from }) => from === sender);
  }

  #dueSender(): MemberId | undefined {
    const sizes = new Map<MemberId, number>();
    for (const { from, datas } of this.#messages)
      sizes.set(from, (sizes.get(from) ?? 0) + totalBytes(datas));
    for (const [from, bytes] of sizes) if (!this.#mustHold(bytes, this.#ticks)) return from;
    return undefined;
  }
}
