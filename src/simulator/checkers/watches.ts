// Checks that watch events are complete, ordered, unique and grouped by revision, including after a
// reconnection. Also verifies previous values, progress notifications and compaction errors.
import { toLatin1 } from "../../base/bytes.ts";
import type { KeyValue } from "../../protocol/proto/kv.ts";
import { EventType, type WatchEventMessage } from "../../protocol/proto/watch.ts";
import type { AppliedChange, History, KeyState } from "./history.ts";
import { check } from "./violation.ts";

const name = "watches";

/** A watcher's key range and options. */
export interface Watched {
  readonly from: string;
  /** The end of the range, or undefined for a single key. */
  readonly to: string | undefined;
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
}

export class WatchChecker {
  readonly #history: History;
  /** The highest revision that any client requested to compact. */
  #compacted = 0;

  constructor(history: History) {
    this.#history = history;
  }

  get history(): History {
    return this.#history;
  }

  get compacted(): number {
    return this.#compacted;
  }

  onCompact(revision: number): void {
    this.#compacted = Math.max(this.#compacted, revision);
  }
}

/** One watcher over all of its streams. */
export class WatchView {
  readonly watched: Watched;
  readonly #title: string;
  readonly #checker: WatchChecker;
  /** All expected events below this revision were received. */
  #next: number;
  /** Events of an incomplete, fragmented response. */
  #fragments: WatchEventMessage[] = [];
  /** Whether it now takes the revision in a header for progress, as etcd's gRPC proxy does. */
  isProxy = false;

  constructor(title: string, watched: Watched, parts: { checker: WatchChecker; next: number }) {
    this.watched = watched;
    this.#title = title;
    this.#checker = parts.checker;
    this.#next = parts.next;
  }

  /** The revision from which it resumes. */
  get next(): number {
    return this.#next;
  }

  /** All expected events were received. */
  get isComplete(): boolean {
    return this.hasReached(this.#checker.history.latest);
  }

  hasReached(revision: number): boolean {
    return this.#expected(revision).length === 0;
  }

  /** Discards the fragments of an incomplete response. */
  onStreamLost(): void {
    this.#fragments = [];
  }

  onEvents(
    events: readonly WatchEventMessage[],
    { revision, fragment }: { revision: number; fragment: boolean },
  ): void {
    this.#fragments.push(...events);
    if (fragment) return;

    const received = this.#fragments;
    this.#fragments = [];
    const last = revisionOf(received.at(-1));
    this.#check(received.length > 0, () => "a response without events");
    this.#check(revision >= last, () => `events up to ${last} under the header of ${revision}`);
    this.#compare(received, this.#expected(last));
    this.#next = last + 1;

    const [unsent] = this.isProxy ? this.#expected(revision) : [];
    this.#check(
      unsent === undefined,
      () => `a proxy has the header of ${revision} before the events of ${unsent?.revision}`,
    );
  }

  /** The member claims to have sent all events up to `revision`. */
  onProgress(revision: number): void {
    const [missing] = this.#expected(revision);
    this.#check(
      missing === undefined && this.#fragments.length === 0,
      () => `progress ${revision}, but ${missing?.change.key} changed at ${missing?.revision}`,
    );
    this.#next = Math.max(this.#next, revision + 1);
  }

  /** The watcher was cancelled because of a compaction. */
  onCompacted(floor: number): void {
    const isJustified = this.#next < floor && floor <= this.#checker.compacted;
    this.#check(
      isJustified,
      () => `compacted ${floor}, the highest requested is ${this.#checker.compacted}`,
    );
    this.#next = floor;
  }

  #expected(last: number): { readonly revision: number; readonly change: AppliedChange }[] {
    const expected = [];
    for (let revision = this.#next; revision <= last; revision++) {
      for (const change of this.#checker.history.changesOf(revision)) {
        if (this.#wants(change)) expected.push({ revision, change });
      }
    }
    return expected;
  }

  #wants({ key, state }: AppliedChange): boolean {
    const { from, to, noPut, noDelete } = this.watched;
    const isWithin = to === undefined ? key === from : key >= from && key < to;
    return isWithin && !(state === undefined ? noDelete : noPut);
  }

  #compare(
    received: readonly WatchEventMessage[],
    expected: readonly { readonly revision: number; readonly change: AppliedChange }[],
  ): void {
    for (let i = 0; i < Math.max(received.length, expected.length); i++) {
      const event = received[i];
      const want = expected[i];
      const agrees =
        event !== undefined &&
        want !== undefined &&
        this.#matches(event, want.change, want.revision) &&
        this.#matchesPrevious(event, want.change.key, want.revision);
      this.#check(
        agrees,
        () =>
          `received ${describeEvent(event)}, but ${want?.change.key} changed at ${want?.revision} to ` +
          `${want?.change.state?.value.slice(0, 12) ?? "nothing"}`,
      );
    }
  }

  #matches({ type, kv }: WatchEventMessage, { key, state }: AppliedChange, at: number): boolean {
    if (kv === undefined || toLatin1(kv.key) !== key || kv.modRevision !== at) return false;
    if (state === undefined) return type === EventType.delete && kv.value.length === 0;
    return type === EventType.put && matchesState(kv, state);
  }

  /** The previous key-value may be missing only if it was compacted. */
  #matchesPrevious({ prevKv }: WatchEventMessage, key: string, at: number): boolean {
    const before = this.watched.prevKv ? this.#checker.history.at(key, at - 1) : undefined;
    if (prevKv === undefined) return before === undefined || at - 1 < this.#checker.compacted;
    return before !== undefined && toLatin1(prevKv.key) === key && matchesState(prevKv, before);
  }

  #check(condition: boolean, message: () => string): void {
    check(condition, name, () => `${this.#title}, next ${this.#next}: ${message()}`);
  }
}

const revisionOf = (event: WatchEventMessage | undefined): number => event?.kv?.modRevision ?? 0;

function matchesState(kv: KeyValue, { value, created, modified, version }: KeyState): boolean {
  return (
    kv.createRevision === created &&
    kv.modRevision === modified &&
    kv.version === version &&
    toLatin1(kv.value) === value
  );
}

function describeEvent(event: WatchEventMessage | undefined): string {
  if (event?.kv === undefined) return "nothing";

  const kind = event.type === EventType.put ? "put" : "delete";
  const before = event.prevKv?.modRevision ?? "nothing";
  return `${kind} ${toLatin1(event.kv.key)} at ${event.kv.modRevision} (before: ${before})`;
}
