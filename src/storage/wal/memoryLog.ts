// The log in memory: for a member that must not change its disk, and for the simulator, which can
// delay completions and crash it.
import { assert } from "../../base/assert.ts";
import { LogIndex, Term } from "../../base/brand.ts";
import {
  type Entry,
  type HardState,
  higherFloor,
  type InitialState,
  type Membership,
  type RepairFloor,
  type SnapshotMeta,
} from "../../raft/types.ts";
import type { LogWrite, RaftLog } from "./log.ts";
import { noHardState } from "./logState.ts";
import { checkEntries, onlyCommitMoves } from "./logWrite.ts";

export interface MemoryLogOptions {
  readonly membership: Membership;
  /**
   * Runs the completion of one save in a later turn, in order. Without this function, each save is
   * durable at once.
   */
  readonly delay?: ((complete: () => void) => void) | undefined;
}

/** Saved state; `entries` start after `base`. */
interface Contents {
  hardState: HardState;
  base: SnapshotMeta;
  entries: Entry[];
  repair?: RepairFloor | undefined;
}

type Done = (error?: Error) => void;

/** A save that is not durable yet. */
interface PendingSave {
  readonly write: LogWrite;
  readonly done: Done;
}

export class MemoryLog implements RaftLog {
  readonly isOutOfSpace: boolean = false;
  readonly #options: MemoryLogOptions;
  /** The state that reads see. */
  #current: Contents;
  /** State after a crash; the same object if completions are never delayed. */
  #durable: Contents;
  #pending: PendingSave[] = [];
  #hasCrashed = false;

  hasSpace(): boolean {
    return true;
  }

  checkSpace(): void {}

  constructor(options: MemoryLogOptions, contents?: Contents) {
    const base = { index: LogIndex(0), term: Term(0), membership: options.membership };
    this.#options = options;
    this.#current = contents ?? { hardState: noHardState, base, entries: [] };
    this.#durable = options.delay ? copyContents(this.#current) : this.#current;
  }

  /**
   * The log after a crash and restart: everything durable, and the first `unsyncedKept` of the
   * other saves. This log is dead from then on and completes nothing more.
   */
  afterCrash(unsyncedKept = 0): MemoryLog {
    this.#hasCrashed = true;
    const contents = copyContents(this.#durable);
    for (const { write } of this.#pending.slice(0, unsyncedKept)) apply(contents, write);

    const { base, entries, hardState, repair } = contents;
    const last = base.index + entries.length;
    const commit = LogIndex(Math.max(base.index, Math.min(hardState.commit, last)));
    const found = { base, entries, hardState: { ...hardState, commit }, repair };
    return new MemoryLog(this.#options, found);
  }

  /** Number of saves that are not durable yet. */
  get pendingCount(): number {
    return this.#pending.length;
  }

  initialState(): InitialState {
    const { hardState, base, repair } = this.#current;
    return { hardState, membership: base.membership, repair };
  }

  base(): SnapshotMeta {
    return this.#current.base;
  }

  firstIndex(): LogIndex {
    return LogIndex(this.#current.base.index + 1);
  }

  lastIndex(): LogIndex {
    return LogIndex(this.#current.base.index + this.#current.entries.length);
  }

  term(index: LogIndex): Term | undefined {
    const { base, entries } = this.#current;
    return index === base.index ? base.term : entries[index - base.index - 1]?.term;
  }

  entries(range: { from: LogIndex; to: LogIndex; bytesMax: number }): readonly Entry[] {
    const { from, to, bytesMax } = range;
    const inside = from >= this.firstIndex() && from <= to && to <= this.lastIndex() + 1;
    assert(inside, `entries [${from}, ${to}) are not in the log`);

    const { base, entries } = this.#current;
    const start = from - base.index - 1;
    let bytes = 0;
    let count = 0;
    for (; count < to - from; count++) {
      bytes += entries[start + count]?.data.length ?? 0;
      if (count > 0 && bytes > bytesMax) break;
    }
    return entries.slice(start, start + count);
  }

  visitSizes(visit: (index: number, bytes: number) => void): void {
    for (const { index, data } of this.#current.entries) visit(index, data.length);
  }

  save(write: LogWrite, mustSync: boolean, done: Done): boolean {
    assert(!this.#hasCrashed, "a save after the crash");
    checkEntries(write, this);

    const { delay } = this.#options;
    const needsSync = mustSync || !onlyCommitMoves(write, this.#current.hardState);
    apply(this.#current, write);

    // A crash loses a moved commit index unless other saves are waiting.
    if (!delay || (!needsSync && this.#pending.length === 0)) return true;
    this.#pending.push({ write, done });
    delay(() => this.#complete());
    return false;
  }

  compact(index: LogIndex, membership: Membership): void {
    const { base } = this.#current;
    if (index <= base.index) return;
    const term = this.term(index);
    assert(term !== undefined, `compaction up to ${index}, beyond the last entry`);

    const next = { index, term, membership };
    trim(this.#current, next);
    this.#settle();
  }

  restart(base: SnapshotMeta, floor: RepairFloor): void {
    const { hardState, repair } = this.#current;
    this.#current.base = base;
    this.#current.entries = [];
    this.#current.hardState = { ...hardState, commit: base.index };
    this.#current.repair = repair === undefined ? floor : higherFloor(repair, floor);
    this.#settle();
  }

  close(): void {
    this.#settle();
  }

  // As on disk, everything is durable on return, but completions are still called one by one.
  #settle(): void {
    if (this.#durable === this.#current) return;
    this.#durable = copyContents(this.#current);
    this.#pending = this.#pending.map(({ done }) => ({ write: { entries: [] }, done }));
  }

  #complete(): void {
    const save = this.#pending[0];
    if (this.#hasCrashed || save === undefined) return;
    this.#pending.shift();
    apply(this.#durable, save.write);
    save.done();
  }
}

// List the fields: an object made by a spread has another hidden class, which is slow.
const copyContents = ({ hardState, base, entries, repair }: Contents): Contents => ({
  hardState,
  base,
  entries: [...entries],
  repair,
});

function apply(contents: Contents, write: LogWrite): void {
  if (write.snapshot) {
    contents.base = write.snapshot;
    contents.entries = [];
  }
  if (write.repair || write.repaired) contents.repair = write.repair;
  if (write.hardState) contents.hardState = write.hardState;

  const first = write.entries[0];
  if (first === undefined) return;
  contents.entries.length = Math.min(
    contents.entries.length,
    first.index - contents.base.index - 1,
  );
  for (const entry of write.entries) contents.entries.push(entry);
}

function trim(contents: Contents, base: SnapshotMeta): void {
  contents.entries = contents.entries.slice(base.index - contents.base.index);
  contents.base = base;
}
