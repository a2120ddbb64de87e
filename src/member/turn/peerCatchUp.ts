// Sends old entries to peers that have fallen behind, as a background task. A whole window would
// keep the leader from its clients for a quarter of a second, since it is read from the disk.
import type { Task } from "../../base/task.ts";
import type { MemberContext } from "../context.ts";
import type { Job } from "../scheduler.ts";
import type { Outbox } from "./outbox.ts";
import type { Pump } from "./pump.ts";

export class PeerCatchUp {
  readonly #context: MemberContext;
  readonly #pump: Pump;
  readonly #outbox: Outbox;
  readonly #job: Job;

  constructor(context: MemberContext, parts: { pump: Pump; outbox: Outbox }) {
    this.#context = context;
    this.#pump = parts.pump;
    this.#outbox = parts.outbox;
    this.#job = context.scheduler.job(() => this.#run());
  }

  /** Call it after Raft's work in each turn. */
  turn(): void {
    if (this.#context.raft.isCatchUpDue) this.#job.start();
  }

  *#run(): Task {
    const { raft, scheduler } = this.#context;
    while (raft.isCatchUpDue) {
      scheduler.repeat(this.#sendPortion);
      yield;
    }
  }

  /** @returns whether another portion can follow at once. */
  readonly #sendPortion = (): boolean => {
    const { raft } = this.#context;
    const hasOtherWork = raft.hasReady();
    raft.allowCatchUp();
    // Entries must not be applied this late in a turn. The next turn sends the portion instead.
    if (hasOtherWork) return false;

    this.#pump.drain();
    this.#outbox.flush();
    return raft.isCatchUpDue;
  };
}
