// Detects that a member's disk hangs or that its writes do not commit. Time is counted in ticks, so a
// paused or overloaded process does not blame its disk.
import type { Log } from "../base/ports.ts";
import type { MemberTiming } from "./events.ts";

export interface StallSources {
  /** Identifies the oldest unfinished write to the log; undefined without one. */
  readonly logWrite: () => unknown;
  /** Identifies the batch that the store is writing; undefined without one. */
  readonly storeWrite: () => unknown;
  /** The applied index if the log has later entries, else undefined. */
  readonly unapplied: () => number | undefined;
  /** Whether a proposal of this member has waited for that many ticks. */
  readonly isProposalOverdue: (ticks: number) => boolean;
  /** Whether clients could use another member. */
  readonly hasPeers: () => boolean;
  /** Called when `rejectsRequests` becomes true. */
  readonly onRejecting: () => void;
}

/** The log has stalled after two election timeouts, but at least this long. */
const diskStallMsMin = 2_000;
/** The store writes larger batches, and no request waits for them. */
const storeFactor = 3;

/** Counts the ticks for which the same work has been unfinished. */
class Wait {
  ticks = 0;
  #work: unknown;

  tick(work: unknown): void {
    this.ticks = work !== undefined && work === this.#work ? this.ticks + 1 : 0;
    this.#work = work;
  }
}

export class Stalls {
  readonly #timing: MemberTiming;
  readonly #log: Log;
  readonly #sources: StallSources;
  readonly #diskTicksMax: number;
  readonly #waits = { log: new Wait(), store: new Wait(), commit: new Wait() };
  #rejectsRequests = false;

  constructor(timing: MemberTiming, log: Log, sources: StallSources) {
    this.#timing = timing;
    this.#log = log;
    this.#sources = sources;
    this.#diskTicksMax = Math.max(
      2 * timing.electionTicks,
      Math.ceil(diskStallMsMin / timing.tickMs),
    );
  }

  /** Whether requests fail immediately, so that clients move to another member. */
  get rejectsRequests(): boolean {
    return this.#rejectsRequests;
  }

  /** Why a write through this member would not commit; undefined if there is no sign of that. */
  get reason(): string | undefined {
    if (this.#waits.log.ticks >= this.#diskTicksMax) return "disk stalled";
    const ticks = this.#timing.electionTicks;
    const isStuck = this.#waits.commit.ticks >= ticks || this.#sources.isProposalOverdue(2 * ticks);
    return isStuck ? "commit stalled" : undefined;
  }

  tick(): void {
    const { logWrite, storeWrite, unapplied, hasPeers, onRejecting } = this.#sources;
    this.#waits.commit.tick(unapplied());
    this.#watchDisk("store", storeWrite(), storeFactor * this.#diskTicksMax);
    this.#watchDisk("log", logWrite(), this.#diskTicksMax);
    const wasRejecting = this.#rejectsRequests;
    this.#rejectsRequests = this.#waits.log.ticks >= this.#diskTicksMax && hasPeers();
    if (this.#rejectsRequests && !wasRejecting) onRejecting();
  }

  #watchDisk(file: "log" | "store", work: unknown, ticksMax: number): void {
    const wait = this.#waits[file];
    const before = wait.ticks;
    wait.tick(work);
    if (before >= ticksMax === wait.ticks >= ticksMax) return;
    const fields = { file, took: `${(before + 1) * this.#timing.tickMs}ms` };
    if (wait.ticks === 0) this.#log.info("disk recovered", fields);
    else this.#log.warn("disk stalled: a write or sync has not completed", fields);
  }
}
