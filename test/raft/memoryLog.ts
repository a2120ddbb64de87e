// A log for tests that knows what was written, what is on disk, and can lose the difference.
import { assert } from "../../src/base/assert.ts";
import { LogIndex, type MemberId, noMember, Term } from "../../src/base/brand.ts";
import type { Ready } from "../../src/raft/ready.ts";
import type {
  Entry,
  HardState,
  InitialState,
  LogReader,
  Membership,
  RepairFloor,
  SnapshotMeta,
} from "../../src/raft/types.ts";

export type Write = Pick<Ready, "hardState" | "entries" | "snapshot"> & {
  readonly repair?: RepairFloor | undefined;
  readonly repaired?: boolean;
};

/** One state of a log: a snapshot (index 0: none), then entries. */
interface Image {
  hardState: HardState;
  snapshot: SnapshotMeta;
  entries: Entry[];
  repair?: RepairFloor | undefined;
}

export class MemoryLog implements LogReader {
  /** What is on disk. */
  #durable: Image;
  /** What can be read: the disk and all pending writes. */
  #written: Image;
  readonly #pending: Write[] = [];

  constructor(voters: readonly MemberId[], learners: readonly MemberId[] = []) {
    const membership: Membership = { voters, outgoing: [], learners };
    this.#durable = {
      hardState: { term: Term(0), vote: noMember, commit: LogIndex(0) },
      snapshot: { index: LogIndex(0), term: Term(0), membership },
      entries: [],
    };
    this.#written = copy(this.#durable);
  }

  /** Puts a state on disk at once. */
  preload(write: Write): void {
    put(this.#durable, write);
    this.#written = copy(this.#durable);
  }

  write(write: Write): void {
    this.#pending.push(write);
    put(this.#written, write);
  }

  get pendingCount(): number {
    return this.#pending.length;
  }

  /** The oldest write reaches the disk. */
  complete(): void {
    const write = this.#pending.shift();
    assert(write !== undefined, "no write is pending");
    put(this.#durable, write);
  }

  /** Power is lost: of the pending writes, the first `survivors` made it to the disk. */
  crash(survivors: number): void {
    for (let i = 0; i < survivors && this.#pending.length > 0; i++) this.complete();
    this.#pending.length = 0;
    this.#written = copy(this.#durable);
  }

  /** Forgets entries up to `index`, which must be applied. */
  compact(index: LogIndex, membership: Membership): void {
    for (const image of [this.#durable, this.#written]) {
      const term = termAt(image, index);
      if (term === undefined || index <= image.snapshot.index) continue;
      image.entries = image.entries.filter((entry) => entry.index > index);
      image.snapshot = { index, term, membership };
    }
  }

  get snapshot(): SnapshotMeta {
    return this.#written.snapshot;
  }

  durableLast(): LogIndex {
    return lastOf(this.#durable);
  }

  durableTerm(index: LogIndex): Term | undefined {
    return termAt(this.#durable, index);
  }

  get durableHardState(): HardState {
    return this.#durable.hardState;
  }

  all(): readonly Entry[] {
    return this.#written.entries;
  }

  initialState(): InitialState {
    const { hardState, snapshot, repair } = this.#durable;
    return { hardState, membership: snapshot.membership, repair };
  }

  get durableRepair(): RepairFloor | undefined {
    return this.#durable.repair;
  }

  /**
   * The log is as it was when it held entries of these terms, some of which may have been replaced
   * later; what came after is lost, and only its end is known.
   */
  damage(terms: readonly number[]): void {
    const image = this.#durable;
    const index = lastOf(image);
    const repair = { index, term: termAt(image, index) ?? Term(0) };
    const entries = terms.map((term, i) => {
      const before = image.entries[i];
      return before?.term === term ? before : oldEntry(i + 1, term);
    });
    const same = entries.findIndex((entry, i) => entry !== image.entries[i]);
    const last = LogIndex(same === -1 ? entries.length : same);
    const commit = LogIndex(Math.min(image.hardState.commit, last));
    this.#durable = { ...image, hardState: { ...image.hardState, commit }, entries, repair };
    this.crash(0);
  }

  /** @returns a function that returns the disk to its present state. */
  saveImage(): () => void {
    const image = copy(this.#durable);
    return () => {
      this.#durable = copy(image);
      this.crash(0);
    };
  }

  firstIndex(): LogIndex {
    return LogIndex(this.#written.snapshot.index + 1);
  }

  lastIndex(): LogIndex {
    return lastOf(this.#written);
  }

  term(index: LogIndex): Term | undefined {
    return termAt(this.#written, index);
  }

  entries({ from, to, bytesMax }: { from: LogIndex; to: LogIndex; bytesMax: number }): Entry[] {
    const first = this.firstIndex();
    assert(from >= first && to <= this.lastIndex() + 1 && from <= to, "entries out of range");
    const found: Entry[] = [];
    let bytes = 0;
    for (const entry of this.#written.entries.slice(from - first, to - first)) {
      bytes += entry.data.length;
      if (bytes > bytesMax && found.length > 0) break;
      found.push(entry);
    }
    return found;
  }
}

const copy = (image: Image): Image => ({ ...image, entries: image.entries.slice() });

const oldEntry = (index: number, term: number): Entry => {
  return { index: LogIndex(index), term: Term(term), kind: 0, data: Buffer.from("old") };
};

const lastOf = ({ snapshot, entries }: Image): LogIndex =>
  LogIndex(snapshot.index + entries.length);

function termAt({ snapshot, entries }: Image, index: LogIndex): Term | undefined {
  return index === snapshot.index ? snapshot.term : entries[index - snapshot.index - 1]?.term;
}

function put(image: Image, { snapshot, hardState, entries, repair, repaired }: Write): void {
  if (repair || repaired) image.repair = repair;
  if (snapshot && snapshot.index > image.snapshot.index) {
    image.snapshot = snapshot;
    image.entries = [];
  }
  if (hardState) image.hardState = hardState;
  const [first] = entries;
  if (!first) return;
  const keep = first.index - image.snapshot.index - 1;
  // Compaction may have gone past the start of an older write; it then adds nothing before it.
  const skip = Math.max(0, -keep);
  assert(keep <= image.entries.length, "a write leaves no gap");
  image.entries.length = Math.max(0, keep);
  image.entries.push(...entries.slice(skip));
}
