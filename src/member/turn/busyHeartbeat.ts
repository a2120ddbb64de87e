// Keeps heartbeats flowing during a command that cannot be split into steps, such as a txn that
// compares a million keys before it writes. The member repeats its last heartbeats or heartbeat
// response. Raft treats these as duplicates: they confirm no new read and commit nothing new. A
// hung thread sends none.
import type { MemberContext } from "../context.ts";
import type { Outbox } from "./outbox.ts";

export class BusyHeartbeat {
  readonly #context: MemberContext;
  readonly #outbox: Outbox;
  readonly #onBeat: () => void;
  #dueMs = 0;

  constructor(context: MemberContext, outbox: Outbox, onBeat: () => void) {
    this.#context = context;
    this.#outbox = outbox;
    this.#onBeat = onBeat;
    context.state.current.store.setWorkListener(this.#beat);
    context.state.onReplaced(({ store }) => store.setWorkListener(this.#beat));
  }

  /** While ticks come, raft sends its own heartbeats. */
  tick(): void {
    const { settings, ports } = this.#context;
    this.#dueMs = ports.clock.nowMs() + settings.timing.heartbeatTicks * settings.timing.tickMs;
  }

  /** The store calls it often during long work. */
  readonly #beat = (): void => {
    const { raft, ports } = this.#context;
    if (ports.clock.nowMs() <= this.#dueMs) return;
    this.tick();
    for (const beat of this.#outbox.lastBeats) {
      const leader = beat.kind === "heartbeat" ? beat.from : beat.to;
      if (beat.term === raft.term && leader === raft.leader) this.#outbox.add([beat]);
    }
    this.#outbox.flush();
    this.#onBeat();
  };
}
