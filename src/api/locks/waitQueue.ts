// The queues for locks and elections, as one member sees them. Each waiting call has a key, and the
// one with the lowest create revision is the first. The keys have etcd's layout, so that clients
// that create their keys themselves and callers of the services wait for each other. All calls in
// one queue share a view of it (queueView.ts), and waiter.ts has the steps of a call.

import { equalBytes, toLatin1 } from "../../base/bytes.ts";
import { errStopped, errTooManyRequests } from "../../base/errors.ts";
import { queueEnd, queuePrefix } from "../../base/queueKeys.ts";
import type { ClientCall } from "../../member/requester.ts";
import type { MemberService } from "../../member/service.ts";
import type { WatchCalls } from "../../member/watches.ts";
import { rowCreateRevision, rowKey, rowModRevision } from "../../protocol/proto/row.ts";
import type { WatchId } from "../../protocol/proto/watch.ts";
import { eventRow } from "../../protocol/proto/watchCodec.ts";
import type { EventMessage } from "../../state/watch/message.ts";
import type { WatchSink } from "../../state/watch/stream.ts";
import type { UnaryCall } from "../call.ts";
import { Claims } from "./claims.ts";
import type { QueueCommands } from "./queueCommands.ts";
import { plainWatch, QueueReader } from "./queueReader.ts";
import { type QueuePosition, QueueView } from "./queueView.ts";
import { Removals } from "./removals.ts";
import { type QueuePlace, type QueueSpec, Waiter, type WaiterCompletion } from "./waiter.ts";

/** The limit on waiting calls of one member. Further calls are rejected. */
const waitingCallsMax = 100_000;

export interface QueueOptions {
  /** Tracks the requests that the calls must not overtake. */
  readonly removals?: Removals;
  /** The queues of all users share these claims. */
  readonly claims?: Claims;
  readonly waitingMax?: number;
  /** Runs a function after the member has finished its current work. */
  readonly defer?: (run: () => void) => void;
}

export class WaitQueue implements WatchSink {
  readonly member: MemberService;
  readonly commands: QueueCommands;
  readonly reader: QueueReader;
  readonly removals: Removals;
  readonly claims: Claims;

  readonly #waitingMax: number;
  readonly #defer: (run: () => void) => void;
  readonly #waiters = new Set<Waiter>();
  /** Views of the queues in which calls are waiting on this member, by name. */
  readonly #views = new Map<string, WatchedView>();
  readonly #viewsByWatchId = new Map<WatchId, WatchedView>();
  #stream: WatchCalls | undefined;
  #readyWaiters: Waiter[] = [];

  constructor(member: MemberService, commands: QueueCommands, options: QueueOptions = {}) {
    const { waitingMax = waitingCallsMax, defer = queueMicrotask } = options;
    this.member = member;
    this.commands = commands;
    this.removals = options.removals ?? new Removals();
    this.claims = options.claims ?? new Claims(member);
    this.reader = new QueueReader(member);
    this.#waitingMax = waitingMax;
    this.#defer = defer;
  }

  /** Calls that are waiting, entering or leaving. */
  get waitingCalls(): number {
    return this.#waiters.size;
  }

  /** @param spec is kept, so it must own its bytes. */
  enter(
    call: ClientCall & Pick<UnaryCall, "onCancel">,
    spec: QueueSpec,
    completion: WaiterCompletion,
  ): void {
    if (this.claims.isStopping || this.waitingCalls >= this.#waitingMax) {
      completion.onRejected(this.claims.isStopping ? errStopped : errTooManyRequests);
      return;
    }

    const waiter = new Waiter(this, call, spec, completion);
    this.#waiters.add(waiter);
    this.claims.calls.add(waiter);
    call.onCancel(() => waiter.cancel());
    waiter.start();
  }

  /** Checks the queue for this call after the member has finished its current work. */
  scheduleCheck(waiter: Waiter): void {
    this.#readyWaiters.push(waiter);
    if (this.#readyWaiters.length === 1) this.#defer(() => this.#checkAll());
  }

  /** @returns the place of a key in its queue; undefined if there are too many watchers. */
  findPosition(waiter: Waiter, place: QueuePlace): QueuePosition | undefined {
    const name = toLatin1(waiter.name);
    let watched = this.#views.get(name);
    if (watched === undefined) {
      const { rows, revision } = this.reader.readQueue(waiter.name);
      const at = rows.findIndex((row) => isPlace(row, place));
      // The usual case: the caller does not have to wait, so it needs no view.
      if (at <= 0) return at === 0 ? "first" : "deleted";

      watched = this.#open(waiter.name, { rows, revision });
      if (watched === undefined) return undefined;
    }

    watched.view.join(place.key, waiter);
    return watched.view.findPosition(place);
  }

  /** Called when a call has ended. The last one of a queue also removes its view. */
  leave(waiter: Waiter, place: QueuePlace): void {
    const name = toLatin1(waiter.name);
    const watched = this.#views.get(name);
    if (watched === undefined) return;

    watched.view.leave(place.key, waiter);
    if (!watched.view.isIdle) return;

    this.#views.delete(name);
    this.#viewsByWatchId.delete(watched.id);
    this.#stream?.cancel(watched.id);
  }

  /** Called when a call has ended, and its cleanup too. */
  forget(waiter: Waiter): void {
    this.#waiters.delete(waiter);
    this.claims.calls.delete(waiter);
  }

  onEvents(id: WatchId, { events, last, laterBytes }: EventMessage): boolean {
    const watched = this.#viewsByWatchId.get(id);
    if (watched === undefined) return true;

    for (const event of events) {
      const { isDelete, row } = eventRow(event);
      if (isDelete) {
        watched.view.remove(rowKey(row));
      } else if (rowCreateRevision(row) === rowModRevision(row)) {
        watched.view.add(rowKey(row), rowCreateRevision(row));
      }
    }
    if (laterBytes === 0) watched.view.advanceTo(last);
    return true;
  }

  /** Events may be among the compacted revisions, so all waiting calls read the queue again. */
  onCompacted(id: WatchId): boolean {
    const watched = this.#viewsByWatchId.get(id);
    if (watched === undefined) return true;

    this.#views.delete(watched.name);
    this.#viewsByWatchId.delete(id);
    this.#defer(() => this.#stream?.cancel(id));
    for (const waiter of watched.view.waiters) this.scheduleCheck(waiter);
    return true;
  }

  /** All waiting calls read the queue again, and that read rejects them. */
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

  #open(name: Uint8Array, { rows, revision }: QueueRows): WatchedView | undefined {
    this.#stream ??= this.member.watches.open(this);
    const range = { key: queuePrefix(name), rangeEnd: queueEnd(name) };
    const id = this.#stream.create({ ...range, start: revision + 1, wants: plainWatch, id: 0 });
    if (typeof id === "string") return undefined;

    const view = new QueueView<Waiter>(revision, (waiter) => this.scheduleCheck(waiter));
    for (const row of rows) view.add(rowKey(row), rowCreateRevision(row));

    const watched = { name: toLatin1(name), view, id };
    this.#views.set(watched.name, watched);
    this.#viewsByWatchId.set(id, watched);
    return watched;
  }

  #checkAll(): void {
    const waiters = this.#readyWaiters;
    this.#readyWaiters = [];
    for (const waiter of waiters) waiter.check();
  }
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
