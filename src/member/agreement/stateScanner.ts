// Computes the digests of all keys and values in the background. A compaction or a snapshot
// interrupts a scan, so that it never delays them.
import type { Task } from "../../base/task.ts";
import type { Store } from "../../state/mvcc/store.ts";
import type { MemberContext } from "../context.ts";
import type { PeerMessage } from "../peer/messages.ts";
import type { Job } from "../scheduler.ts";

/** These take about one short step. With fewer, a compaction would more often interrupt a scan. */
const stepRowsDefault = 256;
/**
 * A scan pauses after each step, since all members scan at once, perhaps on the same processors.
 */
const pauseMs = 2;
/**
 * Beside a light load, the steps are limited in time and the pauses are longer. Each interruption
 * halves the pause, so that a scan eventually fits between two compactions.
 */
const lightLoadPauseMsMax = 8;
/** Reading a store that takes more of the memory budget could evict the rows that clients use. */
const memoryShareMax = 0.5;

/** Values above the 32 bits of a digest, which say why there is none. */
export const NoDigest = {
  running: 2 ** 32,
  interrupted: 2 ** 32 + 1,
  tooLarge: 2 ** 32 + 2,
} as const;
export const isDigest = (value: number): boolean => value < NoDigest.running;

type StateScan = PeerMessage<"stateDigests">["scan"];
type Position = Pick<StateScan, "index" | "revision" | "firstRevision">;

export class StateScanner {
  /** The scan in progress, or the last one. Its index is 0 before the first. */
  scan: StateScan = {
    index: 0,
    revision: 0,
    firstRevision: 0,
    keys: NoDigest.interrupted,
    values: NoDigest.interrupted,
  };
  startMs = Number.NEGATIVE_INFINITY;
  readonly #context: MemberContext;
  readonly #job: Job;
  #lightLoadPauseMs = lightLoadPauseMsMax;

  constructor(context: MemberContext, onEnded: () => void) {
    this.#context = context;
    this.#job = context.scheduler.job(() => this.#run(onEnded));
  }

  /** @param position the state after an applied entry, by default the last one. */
  start(position: Position = this.#position): void {
    this.#job.cancel();
    this.scan = { ...position, keys: NoDigest.running, values: NoDigest.running };
    this.startMs = this.#context.ports.clock.nowMs();
    this.#job.start();
  }

  get #position(): Position {
    const { applied, revision, store } = this.#context.state.current;
    return { index: applied, revision, firstRevision: store.compactedRevision + 1 };
  }

  *#run(onEnded: () => void): Task {
    const { store } = this.#context.state.current;
    const run = store.digestKeys(this.scan.revision);
    const keys = yield* this.#complete(store, (rows) => run.step(rows));
    this.scan = { ...this.scan, keys };

    const values = yield* this.#digestValues(store);
    this.scan = { ...this.scan, values };
    if (values === NoDigest.interrupted) this.#lightLoadPauseMs /= 2;
    onEnded();
  }

  *#digestValues(store: Store): Task<number> {
    const { ports, memory } = this.#context;
    if (!this.#isReadable(store)) return NoDigest.interrupted;
    if (ports.backend.engine.size().inUseBytes > memoryShareMax * memory.budget.bytes) {
      return NoDigest.tooLarge;
    }

    const run = store.hash(this.scan.revision, "peer");
    try {
      return yield* this.#complete(store, (rows) => run.step(rows)?.hash);
    } finally {
      run.end();
    }
  }

  *#complete(store: Store, step: (rowsMax: number) => number | undefined): Task<number> {
    const { scheduler, settings } = this.#context;
    const { stepRows = stepRowsDefault } = settings.thresholds;

    while (this.#isReadable(store)) {
      const { isShort } = scheduler;
      const digest = isShort ? scheduler.untilResult(step) : step(stepRows);
      if (digest !== undefined) return digest;

      if (isShort) yield* scheduler.sleep(this.#lightLoadPauseMs);
      else yield pauseMs;
    }
    return NoDigest.interrupted;
  }

  #isReadable(store: Store): boolean {
    const { revision, firstRevision } = this.scan;
    if (store !== this.#context.state.current.store) return false;
    return revision <= store.revision && firstRevision === store.compactedRevision + 1;
  }
}
