// The queue for a lock or an election. Each waiting call has a key, and the lowest create revision
// is the
// first. The keys have etcd's own layout, so that clients that create their keys themselves and
// callers of
// the services wait for each other.
//
//   lease ─► enqueue ─► check ─────────► a key is ahead of ours: join the view of the queue ─► check again
//                        ├─ none, at the first check ──────────────────────────────────► acquired
//                        └─ none, after a wait ─► read round ─► our key still exists ──► acquired
//
// The queue is read locally: this member has applied our own key, so it knows all keys before it,
// and a
// deleted key cannot return with its old revision. Only a quorum round can confirm that our lease
// has not
// ended in the meantime. All calls in one queue share a view of it; see queueView.ts.

import { unreachable } from "../../base/assert.ts";
import { type LeaseId, noLease } from "../../base/brand.ts";
import { emptyBytes, equalBytes, toLatin1 } from "../../base/bytes.ts";
import {
  EtcdError,
  errElectionNotLeader,
  errLeaderChanged,
  errNoLeader,
  errStopped,
  errTimeout,
  errTimeoutConnectionLost,
  errTimeoutLeaderFail,
  errTooManyRequests,
} from "../../base/errors.ts";
import { queueEnd, queueKey, queuePrefix } from "../../base/queueKeys.ts";
import type { ClientCall } from "../../member/requester.ts";
import type { MemberService } from "../../member/service.ts";
import type { WatchCalls } from "../../member/watches.ts";
import { SortOrder, SortTarget } from "../../protocol/proto/kv.ts";
import { rowCreateRevision, rowKey, rowModRevision, rowValue } from "../../protocol/proto/row.ts";
import type { WatchId } from "../../protocol/proto/watch.ts";
import { eventRow } from "../../protocol/proto/watchCodec.ts";
import type { TxnOutcome } from "../../state/apply/outcome.ts";
import type { EventMessage } from "../../state/watch/message.ts";
import type { WatchSink } from "../../state/watch/stream.ts";
import type { UnaryCall } from "./call.ts";
import {
  type KeyGeneration,
  plainRange,
  type QueueCommands,
  toClientError,
} from "./queueCommands.ts";
import { type QueuePosition, QueueView } from "./queueView.ts";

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
  readonly waitingMax?: number;
  /** Runs a function after the member has finished its current work. */
  readonly defer?: (run: () => void) => void;
}

export interface QueueSpec {
  readonly name: Uint8Array;
  /** If it is `noLease`, a lease is granted, and revoked if the call fails. */
  readonly lease: LeaseId;
  /** If undefined, the key has an empty value, and an existing value is kept. */
  readonly value: Uint8Array | undefined;
  /** The error for a caller whose key was deleted with its lease. */
  readonly errExpired: EtcdError;
}

export interface QueuePlace extends KeyGeneration {
  readonly lease: LeaseId;
  /** Revision of the command that created or found the key. */
  readonly enteredRevision: number;
}

/**
 * At most one of the two methods is called, once. Neither is called after the call was cancelled.
 */
export interface WaiterCompletion {
  /**
   * @param revision a revision at which this key existed and was the first. It increases from
   * holder to holder.
   */
  onFirst(place: QueuePlace, revision: number): void;
  onRejected(error: EtcdError): void;
}

export class WaitQueue implements WatchSink {
  readonly member: MemberService;
  readonly commands: QueueCommands;
  readonly #waitingMax: number;
  readonly #defer: (run: () => void) => void;
  readonly #waiters = new Set<Waiter>();
  /** Calls with the same name and lease share a key. */
  readonly #waitersByKey = new Map<string, Set<Waiter>>();
  /** Calls that have ended but whose keys are not deleted yet. */
  #pendingDeletes = 0;
  /** Views of the queues in which calls are waiting on this member, by name. */
  readonly #views = new Map<string, WatchedView>();
  readonly #viewsByWatchId = new Map<WatchId, WatchedView>();
  #stream: WatchCalls | undefined;
  #readyWaiters: Waiter[] = [];

  constructor(member: MemberService, commands: QueueCommands, options: QueueOptions = {}) {
    const { waitingMax = waitingCallsMax, defer = queueMicrotask } = options;
    this.member = member;
    this.commands = commands;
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
  register(waiter: Waiter, key: string): void {
    this.#waitersByKey.set(key, (this.#waitersByKey.get(key) ?? new Set<Waiter>()).add(waiter));
  }

  /** A call in progress that uses this key. */
  waiterWith(key: string): Waiter | undefined {
    const [waiter] = this.#waitersByKey.get(key) ?? [];
    return waiter;
  }

  forget(waiter: Waiter, key: string): void {
    this.#waiters.delete(waiter);
    const waiters = this.#waitersByKey.get(key);
    if (waiters?.delete(waiter) && waiters.size === 0) this.#waitersByKey.delete(key);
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
  #rowsOf(name: Uint8Array): QueueRows {
    return this.member.state.range({
      ...plainRange,
      key: queuePrefix(name),
      rangeEnd: queueEnd(name),
      sortTarget: SortTarget.create,
      sortOrder: SortOrder.ascend,
      keysOnly: true,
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

/** One call that waits to become the first. */
class Waiter {
  readonly #queue: WaitQueue;
  readonly #call: ClientCall;
  readonly #spec: QueueSpec;
  readonly #completion: WaiterCompletion;
  #lease: LeaseId;
  /** In latin1; empty until the lease is known. */
  #key = "";
  #place: QueuePlace | undefined;
  /** What this call must delete if it fails: its own place, or one that a failed call has left to it. */
  #placeToDelete: QueuePlace | undefined;
  #hasWaited = false;
  #isConfirming = false;
  #isOver = false;

  constructor(queue: WaitQueue, call: ClientCall, spec: QueueSpec, completion: WaiterCompletion) {
    this.#queue = queue;
    this.#call = call;
    this.#spec = spec;
    this.#completion = completion;
    this.#lease = spec.lease;
  }

  get name(): Uint8Array {
    return this.#spec.name;
  }

  start(): void {
    if (this.#lease !== noLease) this.#enqueue();
    else {
      this.#queue.commands.grant({
        onDone: ({ id }) => this.#onGranted(id),
        onRejected: (error) => this.#reject(error),
      });
    }
  }

  /** Called when the caller has cancelled. Deletes its key or revokes its lease. */
  cancel(): void {
    if (this.#finish()) this.#leave();
  }

  /** Called when the member stops and can no longer write. */
  stop(): void {
    if (this.#finish()) this.#completion.onRejected(errStopped);
  }

  check(): void {
    const place = this.#place;
    if (this.#isOver || place === undefined) return;
    try {
      this.#checkPlace(place);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.#reject(error);
    }
  }

  /** @throws {EtcdError} if the caller may not read the queue's keys. */
  #checkPlace(place: QueuePlace): void {
    const position = this.#queue.positionOf(this, place);
    if (position === undefined) this.#reject(errTooManyRequests);
    else if (position === "deleted") this.#reject(this.#spec.errExpired);
    else if (position !== "first") this.#hasWaited = true;
    else if (this.#hasWaited) this.#confirm(place);
    else this.#take(place);
  }

  #onGranted(id: LeaseId): void {
    this.#lease = id;
    if (this.#isOver) this.#leave();
    else this.#enqueue();
  }

  #enqueue(): void {
    const { name, value = emptyBytes } = this.#spec;
    const key = queueKey(name, this.#lease);
    this.#key = toLatin1(key);
    this.#queue.register(this, this.#key);
    this.#queue.commands.enqueue(
      { key, value, lease: this.#lease },
      {
        call: this.#call,
        onDone: (result) => this.#onEnqueued(key, result),
        onRejected: (error) => this.#reject(error),
      },
    );
  }

  #onEnqueued(key: Uint8Array, result: TxnOutcome): void {
    const found = result.succeeded ? undefined : existingRow(result);
    const createRevision = found === undefined ? result.revision : rowCreateRevision(found);
    const place = { key, createRevision, lease: this.#lease, enteredRevision: result.revision };
    if (this.#isOver) {
      // Keep a key that existed before this call, since it may be a lock that is held. A lease that
      // we granted is already revoked.
      if (found === undefined && this.#spec.lease !== noLease) this.#dequeue(place);
      return;
    }
    this.#place = place;
    this.#adopt(place);
    const { value } = this.#spec;
    if (found === undefined || value === undefined || equalBytes(rowValue(found), value)) {
      this.#queue.scheduleCheck(this);
    } else this.#setValue(place, value);
  }

  /** Updates the value if the same caller enters again with a different one. */
  #setValue(place: QueuePlace, value: Uint8Array): void {
    this.#queue.commands.setValue(
      place,
      { value, lease: this.#lease },
      {
        call: this.#call,
        onDone: ({ succeeded }) => {
          if (succeeded) this.#queue.scheduleCheck(this);
          else this.#reject(errElectionNotLeader);
        },
        onRejected: (error) => this.#reject(error),
      },
    );
  }

  /** Whether the key still exists, and thus its lease. */
  #keyExists({ key, createRevision }: QueuePlace): boolean {
    const { rows } = this.#queue.member.state.range({ ...plainRange, key, keysOnly: true });
    const [row] = rows;
    return row !== undefined && rowCreateRevision(row) === createRevision;
  }

  #confirm(place: QueuePlace): void {
    if (this.#isConfirming) return;
    this.#isConfirming = true;
    this.#queue.member.readIndex({
      waitsForLeader: true,
      onReady: () => {
        if (this.#isOver) return;
        if (this.#keyExists(place)) this.#take(place);
        else this.#reject(this.#spec.errExpired);
      },
      onRejected: (error) => {
        if (this.#isOver) return;
        this.#isConfirming = false;
        // Continue to wait after a change of leader, as long as the caller does.
        if (isTransient(error)) this.#confirm(place);
        else this.#reject(error);
      },
    });
  }

  #take(place: QueuePlace): void {
    if (this.#finish()) this.#completion.onFirst(place, this.#queue.member.state.revision);
  }

  #reject(error: EtcdError): void {
    if (!this.#finish()) return;
    this.#leave();
    // A second run could find the key that is being deleted, and take it for its own.
    const mayRunAgain = this.#placeToDelete === undefined;
    this.#completion.onRejected(toClientError(error, { mayRunAgain }));
  }

  #finish(): boolean {
    if (this.#isOver) return false;
    this.#isOver = true;
    if (this.#place !== undefined) this.#queue.leave(this, this.#place);
    this.#queue.forget(this, this.#key);
    return true;
  }

  /** Deletes what this call has written, so that the next one in the queue can continue. */
  #leave(): void {
    const { commands } = this.#queue;
    const lease = this.#lease;
    if (this.#spec.lease === noLease) {
      if (lease !== noLease) this.#queue.retry((done) => commands.forCleanup().revoke(lease, done));
    } else if (this.#placeToDelete !== undefined) this.#dequeue(this.#placeToDelete);
  }

  // A client that repeats its call finds this key, and would lose the lock right after acquiring it.
  #dequeue(place: QueuePlace): void {
    const other = this.#queue.waiterWith(this.#key);
    if (other !== undefined) other.#adopt(place);
    else this.#queue.retry((done) => this.#queue.commands.forCleanup().dequeue(place, done));
  }

  /** Of several generations of the key, only the newest can still exist. */
  #adopt(place: QueuePlace): void {
    if (place.createRevision > (this.#placeToDelete?.createRevision ?? 0))
      this.#placeToDelete = place;
  }
}

function existingRow({ results }: TxnOutcome): Uint8Array {
  const [first] = results;
  const row = first?.kind === "range" ? first.rows[0] : undefined;
  return row ?? unreachable("a key with a create revision must exist");
}

const transientErrors: ReadonlySet<EtcdError> = new Set([
  errLeaderChanged,
  errTimeout,
  errTimeoutConnectionLost,
  errTimeoutLeaderFail,
]);

/** Only errors that come after a delay, so that repeating the request cannot loop. */
const isTransient = (error: EtcdError): boolean => transientErrors.has(error);
