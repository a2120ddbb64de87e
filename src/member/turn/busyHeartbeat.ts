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
  #lastBeatMs = Number.NEGATIVE_INFINITY;

  constructor(context: MemberContext, outbox: Outbox, onBeat: () => void) {
    this.#context = context;
    this.#outbox = outbox;
    this.#onBeat = onBeat;
    context.state.current.store.setWorkListener(this.#beat);
    context.state.onReplaced(({ store }) => store.setWorkListener(this.#beat));
  }

  /** The store calls it often during long work. */
  readonly #beat = (): void => {
    const { settings, ports, turns, raft } = this.#context;
    const nowMs = ports.clock.nowMs();
    // While ticks come, Raft sends its own heartbeats.
    const silentMs = nowMs - Math.max(this.#lastBeatMs, turns.lastTickMs);
    if (silentMs <= settings.timing.heartbeatTicks * settings.timing.tickMs) return;

    this.#lastBeatMs = nowMs;
    for (const beat of this.#outbox.lastBeats) {
      const leader = beat.kind === "heartbeat" ? beat.from : beat.to;
      if (beat.term === raft.term && leader === raft.leader) this.#outbox.add([beat]);
    }
    this.#outbox.flush();
    this.#onBeat();
  };
}
