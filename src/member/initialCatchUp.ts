// Decides when a member that has started holds the cluster's data, so that it may serve clients.
// The decision follows from the stored state and log, so a restart cannot end the wait early. A
// member that crashes before they record the end of its wait has to wait again.

import { isConverted } from "../state/apply/restoredState.ts";
import type { MemberContext } from "./context.ts";
import type { DiskSpace } from "./space/diskSpace.ts";

/** What a member waits for before it serves clients. */
export type CatchUpStep =
  /** It applies the committed entries of its own log, which may rebuild a discarded store. */
  | "replay"
  /** It was converted from etcd, whose remaining members may accept writes that it lacks. */
  | "conversion"
  /** It has discarded its store, and needs a leader to replace or complete it. */
  | "repair"
  /** It has never held the cluster's data. */
  | "join";

export class InitialCatchUp {
  readonly #context: MemberContext;
  readonly #diskSpace: DiskSpace;
  readonly #listeners: (() => void)[] = [];
  readonly #hadStore: boolean;
  readonly #lastEntry: { readonly index: number; readonly term: number };
  #isRepairing: boolean;
  /** The commit index at the start, or at the end of the repair. */
  #replayIndex: number;
  #step: CatchUpStep | undefined;

  constructor(context: MemberContext, diskSpace: DiskSpace) {
    const { log } = context.raft;
    this.#context = context;
    this.#diskSpace = diskSpace;
    this.#hadStore = context.state.current.applied > 0;
    this.#isRepairing = context.hasLostStore;
    this.#replayIndex = log.commit;
    this.#lastEntry = { index: log.last, term: log.term(log.last) ?? 0 };
    this.#step = this.#findStep();
  }

  /** Once it is undefined, it stays so until the member stops. */
  get step(): CatchUpStep | undefined {
    return this.#step;
  }

  /** Calls back within the call, or at the end of a turn. */
  whenDone(listener: () => void): void {
    if (this.#step === undefined) listener();
    else this.#listeners.push(listener);
  }

  turn(): void {
    if (this.#step === undefined) return;
    const { raft } = this.#context;

    if (this.#isRepairing && !raft.isRepairing) {
      this.#isRepairing = false;
      this.#replayIndex = raft.log.commit;
    }

    this.#step = this.#findStep();
    if (this.#step !== undefined) return;
    for (const listener of this.#listeners.splice(0)) listener();
  }

  #findStep(): CatchUpStep | undefined {
    const { applied, restored, historyId } = this.#context.state.current;
    if (this.#isRepairing) return "repair";

    // A full disk can stop the replay for good, and the operator may need a snapshot then.
    const keepsStore = this.#hadStore && this.#diskSpace.isFull;
    if (applied < this.#replayIndex && !keepsStore) return "replay";

    // The first leader's opening entry follows all of etcd's entries.
    if (isConverted(restored) && historyId === undefined) return "conversion";
    if (!this.#hasJoined) return "join";
    return this.#mayLackLastWrites ? "repair" : undefined;
  }

  /**
   * The log records a commit only with the next entry, so a discarded store may have been the only
   * evidence for the last ones. A leader commits them again, or replaces them in a later term.
   */
  get #mayLackLastWrites(): boolean {
    const { identity, state } = this.#context;
    if (this.#hadStore || identity.isInMemory) return false;

    const { applied, appliedTerm } = state.current;
    return applied < this.#lastEntry.index && appliedTerm <= this.#lastEntry.term;
  }

  /**
   * A member publishes the ID of its log after its first start. That entry follows every write that
   * was acknowledged before, whether the member was added or is an initial member that starts late.
   */
  get #hasJoined(): boolean {
    const { identity, state } = this.#context;
    if (!identity.attributes?.logId) return true;

    const record = state.current.members.get(identity.id);
    if (record === undefined) return false;

    // A restore names its members and gives them the data. One that is added later has no name yet.
    const isRestored = state.current.restored !== undefined && record.name !== "";
    return isRestored || record.logId !== 0;
  }
}
