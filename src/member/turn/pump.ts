// Performs the work of each Ready in the safe order: send, persist, send the messages that require
// persistence, apply.
import { assert } from "../../base/assert.ts";
import type { Message } from "../../raft/message.ts";
import type { RaftNode } from "../../raft/node.ts";
import type { Ready } from "../../raft/ready.ts";
import type { Entry } from "../../raft/types.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import type { Outbox } from "./outbox.ts";

/** A log of gigabytes takes some hundred rounds to apply, so more than this is an endless loop. */
const drainRoundsMax = 20_000;

/** A write to the log that is not durable yet. */
interface Unsaved {
  readonly persist: Ready["persist"];
  readonly afterPersist: Message[];
  readonly hasSnapshot: boolean;
  done: boolean;
}

export interface PumpHooks {
  /** Receives the entries that are added to the log, which may never be committed. */
  onAppended(entries: readonly Entry[]): void;
  /** Receives committed entries in order, each exactly once. */
  apply(entries: readonly Entry[]): void;
  onReads(ready: Ready): void;
  /**
   * Called when the log durably starts at a snapshot. Nothing is applied until `resume` reports
   * that the state machine contains the snapshot.
   */
  onSnapshotSaved(): void;
  /** Requests a turn after a write has completed. */
  wake(): void;
  /** Called when the log has failed. Its data cannot be trusted, so the member must stop. */
  fail(error: Error): void;
}

export class Pump {
  readonly #raft: RaftNode;
  readonly #log: RaftLog;
  readonly #outbox: Outbox;
  readonly #hooks: PumpHooks;
  /** The unfinished writes, oldest first, which is the order in which the log completes them. */
  readonly #unsaved: Unsaved[] = [];
  #isHeld = false;

  constructor(parts: { raft: RaftNode; log: RaftLog; outbox: Outbox; hooks: PumpHooks }) {
    this.#raft = parts.raft;
    this.#log = parts.log;
    this.#outbox = parts.outbox;
    this.#hooks = parts.hooks;
  }

  /** Whether a snapshot is being installed. Nothing is applied meanwhile. */
  get isHeld(): boolean {
    return this.#isHeld;
  }

  /** Number of unfinished writes to the log. */
  get unsavedCount(): number {
    return this.#unsaved.length;
  }

  /**
   * Runs until raft has nothing more to do in this turn, or no time is left. The rest follows in
   * the next turn: a long backlog must not keep a member from hearing heartbeats and votes.
   * @throws {AssertionFailure} if that never happens.
   */
  drain(hasTime: () => boolean = () => true): void {
    this.#releaseSaved();
    for (let rounds = 0; !this.#isHeld && this.#raft.hasReady(); rounds++) {
      assert(rounds < drainRoundsMax, "raft does not become idle");
      if (rounds > 0 && !hasTime()) {
        this.#hooks.wake();
        return;
      }
      this.#execute(this.#raft.ready());
      this.#releaseSaved();
    }
  }

  /** Called when the state machine contains the snapshot. */
  resume(): void {
    this.#isHeld = false;
  }

  #execute(ready: Ready): void {
    if (ready.snapshot !== undefined) this.#isHeld = true;
    this.#outbox.add(ready.messages);
    this.#persist(ready);
    if (ready.entries.length > 0) this.#hooks.onAppended(ready.entries);

    const lastCommitted = ready.committed.at(-1);
    if (lastCommitted !== undefined) {
      assert(!this.#isHeld, "nothing behind a snapshot is durable before the snapshot is");
      this.#hooks.apply(ready.committed);
      this.#raft.applied(lastCommitted.index);
    }

    if (ready.readStates.length > 0 || ready.readsLost.length > 0) this.#hooks.onReads(ready);
    this.#raft.advance();
  }

  #persist(ready: Ready): void {
    const { hardState, entries, snapshot, repair, repaired } = ready;
    const isEmpty = entries.length === 0 && snapshot === undefined && !repair && !repaired;
    if (hardState === undefined && isEmpty) {
      // There is nothing to write, but the messages may depend on an earlier write.
      const last = this.#unsaved.at(-1);
      if (last === undefined) this.#outbox.add(ready.messagesAfterPersist);
      else last.afterPersist.push(...ready.messagesAfterPersist);
      return;
    }

    // Send the messages first: the write may block this thread, and peers should write meanwhile.
    if (ready.mustSync) this.#outbox.flush();

    const unsaved: Unsaved = {
      persist: ready.persist,
      afterPersist: [...ready.messagesAfterPersist],
      hasSnapshot: snapshot !== undefined,
      done: false,
    };
    this.#unsaved.push(unsaved);
    unsaved.done = this.#log.save(ready, ready.mustSync, (error) => {
      if (error !== undefined) {
        this.#hooks.fail(error);
        return;
      }
      unsaved.done = true;
      this.#hooks.wake();
    });
  }

  #releaseSaved(): void {
    while (this.#unsaved[0]?.done === true) {
      const saved = this.#unsaved.shift();
      if (saved === undefined) return;
      this.#raft.persisted(saved.persist);
      this.#outbox.add(saved.afterPersist);
      if (saved.hasSnapshot) this.#hooks.onSnapshotSaved();
    }
  }
}
