// A write that has ended never takes effect after one that its client began later. A member never
// proposes a write a second time once it knows that the write was cancelled.
import type { MemberId } from "../../base/brand.ts";
import { toLatin1 } from "../../base/bytes.ts";
import { decodeFrame, isRaftFrame } from "../../member/peer/frame.ts";
import type { AppliedChange } from "./history.ts";
import { check } from "./violation.ts";

const name = "lateWrites";

/** The prefix of the keys that these writes put. */
export const orderedPrefix = "s/";
const valuePattern = /write-\d+;/g;

/** One copy of a write. A client that repeats a write makes a new copy. */
export interface OrderedWrite {
  readonly client: number;
  readonly value: string;
  /** The positions of its beginning and its end among the events of all these writes. */
  readonly beganAt: number;
  endedAt: number;
  /** Whether its error has promised that it has no effect. */
  hasFailed: boolean;
  isApplied: boolean;
  /** Whether it is cancelled, and its member has sent all copies that it had proposed before. */
  isWithdrawn: boolean;
  /** Whether its member knows that it was cancelled. */
  isCancelled: () => boolean;
}

export class LateWrites {
  /** The writes by their values. */
  readonly #writes = new Map<string, OrderedWrite>();
  /** For each client, the applied write that began last. */
  readonly #latest = new Map<number, OrderedWrite>();
  /** For each member, the writes that it has forwarded and that are not withdrawn. */
  readonly #forwarded = new Map<MemberId, Set<OrderedWrite>>();
  /** The members that have sent Raft's messages in their current turn. */
  readonly #senders = new Set<MemberId>();
  #eventCount = 0;

  owns(changes: readonly AppliedChange[]): boolean {
    return changes.every(({ key }) => key.startsWith(orderedPrefix));
  }

  begin(client: number): OrderedWrite {
    this.#eventCount++;
    const write = {
      client,
      value: `write-${this.#eventCount};`,
      beganAt: this.#eventCount,
      endedAt: Number.POSITIVE_INFINITY,
      hasFailed: false,
      isApplied: false,
      isWithdrawn: false,
      isCancelled: () => false,
    };
    this.#writes.set(write.value, write);
    return write;
  }

  onEnd(write: OrderedWrite, { hasFailed }: { readonly hasFailed: boolean }): void {
    this.#eventCount++;
    write.endedAt = this.#eventCount;
    write.hasFailed = hasFailed;
    this.#checkPromise(write);
  }

  onRevision(changes: readonly AppliedChange[]): void {
    for (const { state } of changes) {
      const write = this.#writes.get(state?.value ?? "");
      check(write !== undefined, name, () => `nobody has written ${state?.value}`);
      this.#onApplied(write);
    }
  }

  onSend(from: MemberId, to: MemberId, bytes: Uint8Array): void {
    if (this.#writes.size === 0 || !isRaftFrame(bytes)) return;
    const frame = decodeFrame({ from, to, bytes });
    if (frame.kind !== "messages") return;
    this.#senders.add(from);

    const batches = frame.messages.flatMap((each) => (each.kind === "forward" ? each.datas : []));
    const values = new Set(batches.flatMap((batch) => toLatin1(batch).match(valuePattern) ?? []));
    for (const value of values) {
      const write = this.#writes.get(value);
      if (write === undefined) continue;

      check(!write.isWithdrawn, name, () => `m${from} proposes the cancelled ${value} again`);
      const forwarded = this.#forwarded.get(from) ?? new Set();
      this.#forwarded.set(from, forwarded.add(write));
    }
  }

  /**
   * A tick can propose a copy just before the cancellation arrives. That copy waits in Raft, and
   * leaves in the next turn that sends messages.
   */
  afterTurn(member: MemberId): void {
    const hasSent = this.#senders.delete(member);
    const forwarded = this.#forwarded.get(member);
    if (!hasSent || forwarded === undefined) return;

    for (const write of forwarded) {
      write.isWithdrawn = write.isCancelled();
      if (write.isWithdrawn) forwarded.delete(write);
    }
  }

  #onApplied(write: OrderedWrite): void {
    check(!write.isApplied, name, () => `${write.value} takes effect twice`);
    write.isApplied = true;
    this.#checkPromise(write);

    const latest = this.#latest.get(write.client);
    if (latest === undefined || latest.beganAt < write.beganAt) {
      this.#latest.set(write.client, write);
    } else {
      const isInOrder = latest.beganAt < write.endedAt;
      check(isInOrder, name, () => `${write.value} takes effect after the later ${latest.value}`);
    }
  }

  #checkPromise({ hasFailed, isApplied, value }: OrderedWrite): void {
    check(!hasFailed || !isApplied, name, () => `${value} takes effect despite its error`);
  }
}
