// Keeps heartbeats flowing during a command that cannot be split into steps, such as a txn that
// compares a million keys before it writes. The member repeats its last heartbeats or heartbeat
// response. Raft treats these as duplicates: they confirm no new read and commit nothing new. A
// hung thread sends none.
import type { MemberId, Term } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";
import type { Outbox } from "./outbox.ts";

interface BusyHeartbeatParts {
  readonly raft: { readonly term: Term; readonly leader: MemberId };
  readonly outbox: Outbox;
  readonly clock: Clock;
  readonly heartbeatMs: number;
  readonly onBeat: () => void;
}

export class BusyHeartbeat {
  readonly #parts: BusyHeartbeatParts;
  #dueMs = 0;

  constructor(parts: BusyHeartbeatParts) {
    this.#parts = parts;
  }

  /** While ticks come, raft sends its own heartbeats. */
  tick(): void {
    this.#dueMs = this.#parts.clock.nowMs() + this.#parts.heartbeatMs;
  }

  /** Call it often within long work. */
  readonly beat = (): void => {
    const { raft, outbox, clock } = this.#parts;
    if (clock.nowMs() <= this.#dueMs) return;
    this.tick();
    for (const beat of outbox.lastBeats) {
      const leader = beat.kind === "heartbeat" ? beat.from : beat.to;
      if (beat.term === raft.term && leader === raft.leader) outbox.add([beat]);
    }
    outbox.flush();
    this.#parts.onBeat();
  };
}
