// Observes one member: counts its messages by peer and kind, and times its batches.
import { LogIndex, type MemberId } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";
import type { Member } from "../../member/member.ts";
import type { MemberObserver } from "../../member/observer.ts";
import type { Work } from "../../protocol/inspect/protocol.ts";
import { type Flight, type RaftView, tailEntriesMax } from "../../protocol/inspect/scene.ts";
import type { Message } from "../../raft/message.ts";
import type { Outcome } from "../../state/apply/outcome.ts";

/** The cluster also writes on its own, for example to renew the token of an open dashboard. */
const clientWrites: ReadonlySet<Outcome["kind"]> = new Set([
  "put",
  "deleteRange",
  "txn",
  "increment",
  "leaseGrant",
  "leaseRevoke",
]);

export class Probe implements MemberObserver {
  readonly #self: MemberId;
  readonly #clock: Clock;
  readonly #sent = new Map<MemberId, Map<Message["kind"], number>>();
  #writes = 0;
  #batchCommands = { total: 0, count: 0 };
  #latencyMs = { total: 0, count: 0 };
  #hasLastBatchWrites = false;
  /** One batch is timed at a time. */
  #timedBatch: { readonly sequence: number; readonly sinceMs: number } | undefined;

  constructor(self: MemberId, clock: Clock) {
    this.#self = self;
    this.#clock = clock;
  }

  onMessages(messages: readonly Message[]): void {
    for (const { to, kind } of messages) {
      const counts = this.#sent.get(to) ?? new Map<Message["kind"], number>();
      counts.set(kind, (counts.get(kind) ?? 0) + 1);
      this.#sent.set(to, counts);
    }
  }

  onBatch(sequence: number): void {
    this.#timedBatch ??= { sequence, sinceMs: this.#clock.nowMs() };
  }

  onApplied(outcomes: readonly Outcome[]): void {
    const earlierWrites = this.#writes;
    for (const { kind } of outcomes) {
      if (clientWrites.has(kind)) this.#writes++;
    }

    this.#hasLastBatchWrites = this.#writes > earlierWrites;
    if (!this.#hasLastBatchWrites) return;
    this.#batchCommands.total += outcomes.length;
    this.#batchCommands.count++;
  }

  onOutcome(sequence: number): void {
    const timed = this.#timedBatch;
    if (timed === undefined || sequence < timed.sequence) return;
    this.#timedBatch = undefined;

    // The outcome of a later batch means that the timed one was lost.
    if (sequence > timed.sequence || !this.#hasLastBatchWrites) return;
    this.#latencyMs.total += this.#clock.nowMs() - timed.sinceMs;
    this.#latencyMs.count++;
  }

  /** The messages since the last call. */
  takeFlights(): Flight[] {
    const from = this.#self.toString(16);
    const flights = [...this.#sent].flatMap(([peer, counts]) =>
      [...counts].map(([kind, count]) => ({ from, to: peer.toString(16), kind, count })),
    );
    this.#sent.clear();
    return flights;
  }

  /** The batches since the last call. */
  takeBatches(): Omit<Work, "syncMs"> {
    const taken = {
      writes: this.#writes,
      batchCommands: this.#batchCommands,
      latencyMs: this.#latencyMs,
    };

    this.#writes = 0;
    this.#batchCommands = { total: 0, count: 0 };
    this.#latencyMs = { total: 0, count: 0 };
    return taken;
  }
}

export function buildRaftView(member: Member): RaftView {
  const { role, isLearner, term, commit, applied } = member.service.status();
  const log = member.internals.logView;
  const { last } = log;
  const first = Math.max(log.first, last - tailEntriesMax + 1);

  const tail: number[] = [];
  for (let index = first; index <= last; index++) tail.push(log.term(LogIndex(index)) ?? 0);
  return { role: isLearner ? "learner" : role, term, last, commit, applied, tail };
}
