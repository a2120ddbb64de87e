// The queues for locks and elections, as one member sees them. Each waiting call has a key, and the one
// with the lowest create revision is the first. The keys have etcd's layout, so that clients that create
// their keys themselves and callers of the services wait for each other. All calls in one queue share
// a view of it (queueView.ts), and waiter.ts has the steps of a call.

import { equalBytes, toLatin1 } from "../../base/bytes.ts";
import { type EtcdError, errNoLeader, errTooManyRequests } from "../../base/errors.ts";
import { queueEnd, queuePrefix } from "../../base/queueKeys.ts";
import type { ClientCall } from "../../member/requester.ts";
import type { MemberService } from "../../member/service.ts";
import type { WatchCalls } from "../../member/watches.ts";
import { SortOrder, SortTarget } from "../../protocol/proto/kv.ts";
import { rowCreateRevision, rowKey, rowModRevision } from "../../protocol/proto/row.ts";
import type { WatchId } from "../../protocol/proto/watch.ts";
import { eventRow } from "../../protocol/proto/watchCodec.ts";
import type { EventMessage } from "../../state/watch/message.ts";
import type { WatchSink } from "../../state/watch/stream.ts";
import type { UnaryCall } from "./call.ts";
import { plainRange, type QueueCommands } from "./queueCommands.ts";
import { type QueuePosition, QueueView } from "./queueView.ts";
import { Removals } from "./removals.ts";
import {
  isTransient,
  KeyCalls,
  type QueuePlace,
  type QueueSpec,
  Waiter,
  type WaiterCompletion,
} from "./waiter.ts";

/** Most waiting calls on one member; further ones are rejected. */
const waitingCallsMax = 100_000;

const changes = {
  prevKv: false,
  noPut: false,
  noDelete: false,
  fragment: false,
  progress: false,
};

export interface QueueOptions {
  /** Tracks the requests that the calls must not overtake. */
  readonly removals?: Removals;
  readonly waitingMax?: number;
  /** Runs a function after the member has finished its current work. */
  readonly defer?: (run: () => void) => void;
}

export class WaitQueue implements WatchSink {
  readonly member: MemberService;
  readonly commands: QueueCommands;
  readonly removals: Removals;
  readonly #waitingMax: number;
  readonly #defer: (run: () => void) => void;
  readonly #waiters = new Set<Waiter>();
  /** Calls with the same name and lease share a key. */
  readonly #callsByKey = new Map<string, KeyCalls>();
  /** Calls that have ended but whose keys are not deleted yet. */
  #pendingDeletes = 0;
  /** Views of the queues in which calls are waiting on this member, by name. */
  readonly #views = new Map<string, WatchedView>();
  readonly #viewsByWatchId = new Map<WatchId, WatchedView>();
  /** The lowest create revision of some queues, by name, as of `#frontsRevision`. */
  readonly #fronts = new Map<string, number>();
  #frontsRevision = 0;
  #stream: WatchCalls | undefined;
  #readyWaiters: Waiter[] = [];

  constructor(member: MemberService, commands: QueueCommands, options: QueueOptions = {}) {
    const { waitingMax = waitingCallsMax, defer = queueMicrotask } = options;
    this.member = member;
    this.commands = commands;
    this.removals = options.removals ?? new Removals();
    this.#waitingMax = waitingMax;
    this.#defer = defer;
  }

  /** Calls that are waiting, entering or leaving. */
  get waitingCalls(): number {
    return this.#waiters.size + this.#pendingDeletes;
  }

  /** @param spec is kept, so it must own its bytes. */
  enter(
    call: ClientCall & Pick<UnaryCall, "onCancel">,
    spec: QueueSpec,
    completion: WaiterCompletion,
  ): void {
    if (this.waitingCalls >= this.#waitingMax) {
      completion.onRejected(errTooManyRequests);
      return;
    }
    const waiter = new Waiter(this, call, spec, completion);
    this.#waiters.add(waiter);
    call.onCancel(() => waiter.cancel());
    waiter.start();
  }

  /** Checks the queue for this call after the member has finished its current work. */
  scheduleCheck(waiter: Waiter): void {
    this.#readyWaiters.push(waiter);
    if (this.#readyWaiters.length === 1) this.#defer(() => this.#checkAll());
  }

  /** @returns the place of a key in its queue; undefined if there are too many watchers. */
  positionOf(waiter: Waiter, place: QueuePlace): QueuePosition | undefined {
    const name = toLatin1(waiter.name);
    let found = this.#views.get(name);
    if (found === undefined) {
      const { rows, revision } = this.#rowsOf(waiter.name);
      const at = rows.findIndex((row) => isPlace(row, place));
      // The usual case: the caller does not have to wait, so it needs no view.
      if (at <= 0) return at === 0 ? "first" : "deleted";
      found = this.#open(waiter.name, { rows, revision });
      if (found === undefined) return undefined;
    }
    found.view.join(place.key, waiter);
    return found.view.positionOf(place);
  }

  /**
   * Whether a key is ahead of this one in the member's current state, which a view may not show yet.
   * The calls of one batch share one read of the queue.
   */
  hasPredecessor(name: Uint8Array, createRevision: number): boolean {
    const { revision } = this.member.state;
    if (revision !== this.#frontsRevision) this.#fronts.clear();
    this.#frontsRevision = revision;
    let front = this.#fronts.get(toLatin1(name));
    if (front === undefined) {
      const [first] = this.#rowsOf(name, { limit: 1 }).rows;
      front = first === undefined ? Number.POSITIVE_INFINITY : rowCreateRevision(first);
      this.#fronts.set(toLatin1(name), front);
    }
    return front < createRevision;
  }

  /** Called when a call has ended. The last one of a queue also removes its view. */
  leave(waiter: Waiter, place: QueuePlace): void {
    const name = toLatin1(waiter.name);
    const found = this.#views.get(name);
    if (found === undefined) return;
    found.view.leave(place.key, waiter);
    if (!found.view.isIdle) return;
    this.#views.delete(name);
    this.#viewsByWatchId.delete(found.id);
    this.#stream?.cancel(found.id);
  }

  /** Called before the call proposes to create its key. */
  register(waiter: Waiter, key: string): KeyCalls {
    const calls = this.#callsByKey.get(key) ?? new KeyCalls();
    this.#callsByKey.set(key, calls);
    calls.waiters.add(waiter);
    return calls;
  }

  /** A call in progress that uses this key. */
  waiterWith(key: string): Waiter | undefined {
    const [waiter] = this.#callsByKey.get(key)?.waiters ?? [];
    return waiter;
  }

  forget(waiter: Waiter, key: string): void {
    this.#waiters.delete(waiter);
    const waiters = this.#callsByKey.get(key)?.waiters;
    if (waiters?.delete(waiter) && waiters.size === 0) this.#callsByKey.delete(key);
  }

  /**
   * Repeats a command until it is written or permanently refused. An abandoned key must not block
   * the queue, and its lease may last long. Each attempt takes at most as long as a request may.
   */
  retry(attempt: (completion: Attempt) => void): void {
    this.#pendingDeletes++;
    const onDone = (): void => void this.#pendingDeletes--;
    const again = (): void => attempt({ onDone, onRejected });
    const onRejected = (error: EtcdError): void => {
      if (isTransient(error)) again();
      else if (error !== errTooManyRequests && error !== errNoLeader) onDone();
      // The member is overloaded or has no connection. Try again after a quorum round.
      else
        this.member.readIndex({ waitsForLeader: true, onReady: again, onRejected: onReadRejected });
    };
    const onReadRejected = (error: EtcdError): void => (isTransient(error) ? again() : onDone());
    again();
  }

  onEvents(id: WatchId, { events, last }: EventMessage): boolean {
    const found = this.#viewsByWatchId.get(id);
    if (found === undefined) return true;
    for (const event of events) {
      const { isDelete, row } = eventRow(event);
      if (isDelete) found.view.remove(rowKey(row));
      else if (rowCreateRevision(row) === rowModRevision(row)) {
        found.view.add(rowKey(row), rowCreateRevision(row));
      }
    }
    found.view.advanceTo(last);
    return true;
  }

  /** Events may be among the compacted revisions, so all waiting calls read the queue again. */
  onCompacted(id: WatchId): boolean {
    const found = this.#viewsByWatchId.get(id);
    if (found === undefined) return true;
    this.#views.delete(found.name);
    this.#viewsByWatchId.delete(id);
    this.#defer(() => this.#stream?.cancel(id));
    for (const waiter of found.view.waiters) this.scheduleCheck(waiter);
    return true;
  }

  /** All waiting calls read the queue again, and are rejected then. */
  onDenied(id: WatchId): void {
    this.onCompacted(id);
  }

  onProgress(): boolean {
    return true;
  }

  onStopped(): void {
    this.#stream = undefined;
    this.#views.clear();
    this.#viewsByWatchId.clear();
    for (const waiter of [...this.#waiters]) waiter.stop();
  }

  /** The keys of a queue in the order of their create revisions. */
  #rowsOf(name: Uint8Array, { limit = 0 } = {}): QueueRows {
    return this.member.state.range({
      ...plainRange,
      key: queuePrefix(name),
      rangeEnd: queueEnd(name),
      sortTarget: SortTarget.create,
      sortOrder: SortOrder.ascend,
      keysOnly: true,
      limit,
    });
  }

  #open(name: Uint8Array, { rows, revision }: QueueRows): WatchedView | undefined {
    this.#stream ??= this.member.watches.open(this);
    const range = { key: queuePrefix(name), rangeEnd: queueEnd(name) };
    const id = this.#stream.create({ ...range, start: revision + 1, wants: changes, id: 0 });
    if (typeof id === "string") return undefined;
    const view = new QueueView<Waiter>(revision, (waiter) => this.scheduleCheck(waiter));
    for (const row of rows) view.add(rowKey(row), rowCreateRevision(row));
    const found = { name: toLatin1(name), view, id };
    this.#views.set(found.name, found);
    this.#viewsByWatchId.set(id, found);
    return found;
  }

  #checkAll(): void {
    const waiters = this.#readyWaiters;
    this.#readyWaiters = [];
    for (const waiter of waiters) waiter.check();
  }
}

interface Attempt {
  onDone(): void;
  onRejected(error: EtcdError): void;
}

interface QueueRows {
  readonly rows: readonly Uint8Array[];
  readonly revision: number;
}

interface WatchedView {
  readonly name: string;
  readonly view: QueueView<Waiter>;
  readonly id: WatchId;
}

const isPlace = (row: Uint8Array, { key, createRevision }: QueuePlace): boolean =>
  rowCreateRevision(row) === createRevision && equalBytes(rowKey(row), key);
