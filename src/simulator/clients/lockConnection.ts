// The connection of a lock client to one incarnation of a member. It runs the server's handlers for
// locks, and reports every request and its result to the checker.

import type { UnaryMethod } from "../../api/call.ts";
import { Headers } from "../../api/header.ts";
import { KvService } from "../../api/kv/kv.ts";
import { Claims } from "../../api/locks/claims.ts";
import { isCreated, QueueCommands } from "../../api/locks/queueCommands.ts";
import type { QueuePosition } from "../../api/locks/queueView.ts";
import { Removals } from "../../api/locks/removals.ts";
import type { QueuePlace, Waiter } from "../../api/locks/waiter.ts";
import { WaitQueue } from "../../api/locks/waitQueue.ts";
import { type LeaseId, noLease } from "../../base/brand.ts";
import { emptyBytes, toLatin1 } from "../../base/bytes.ts";
import {
  type EtcdError,
  errMutexExpired,
  errNoLeader,
  errNoSpace,
  errTooManyLeases,
  errTooManyRequests,
} from "../../base/errors.ts";
import { queueEnd, queueKey, queuePrefix } from "../../base/queueKeys.ts";
import type { ClientCall } from "../../member/requester.ts";
import type { MemberService } from "../../member/service.ts";
import { encodeTxnRequest } from "../../protocol/proto/encodeRequests.ts";
import { type Compare, CompareResult, CompareTarget } from "../../protocol/proto/kv.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { type LockCall, type LockChecker, lockName } from "../checkers/locks.ts";
import { override } from "../doubles.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";
import { callHandler, rejectRead } from "./handlerCall.ts";

const rejectReadOneIn = 16;
const cleanupUsMax = 1_000_000;
const compareUsMax = 300_000;
/** This exceeds the number of commands that a call may need. */
const writesPerCallMax = 20;
const name = Buffer.from(lockName);

/**
 * This compare always holds. A member evaluates it before it proposes the transaction, so later
 * requests can overtake that transaction.
 */
const longCompare: Compare = {
  result: CompareResult.less,
  target: CompareTarget.create,
  key: queuePrefix(name),
  rangeEnd: queueEnd(name),
  operand: { kind: "create", value: 2 ** 40 },
};

export interface LockConnectionParts {
  readonly address: string;
  readonly member: SimMember;
  readonly service: MemberService;
  readonly checker: LockChecker;
  /** Returns the highest revision that any member has applied. */
  readonly latest: () => number;
}

/** Records the places that were not the first at some time, and the end of each call's cleanup. */
class ObservedQueue extends WaitQueue {
  readonly waitedPlaces = new WeakSet<QueuePlace>();
  /** The calls whose cleanup has not ended. */
  readonly openCalls = new Map<ClientCall, LockCall>();
  onCleanedUp: (call: ClientCall) => void = () => {};

  override forget(waiter: Waiter): void {
    super.forget(waiter);
    this.onCleanedUp(waiter.call);
  }

  override findPosition(waiter: Waiter, place: QueuePlace): QueuePosition | undefined {
    const position = super.findPosition(waiter, place);
    if (position !== "first") this.waitedPlaces.add(place);
    return position;
  }
}

const isSafeToRepeat = (error: EtcdError): boolean =>
  [errNoLeader, errNoSpace, errTooManyLeases, errTooManyRequests].some(
    ({ message }) => message === error.message,
  );

/** Its methods run on the member. Those that send a request return a function that cancels it. */
export class LockConnection {
  readonly #world: World;
  readonly #parts: LockConnectionParts;
  readonly #writer = new Writer();
  readonly #queue: ObservedQueue;
  /**
   * The revision that a call must have seen if it is granted the lock after waiting. It is set only
   * while the queue runs a check or the callback of a read.
   */
  #floor = 0;
  /** The key that is written directly before each of its commands, and how many more times. */
  #written = { lease: noLease, remaining: 0 };

  constructor(world: World, parts: LockConnectionParts) {
    this.#world = world;
    this.#parts = parts;

    const service = override(parts.service, {
      readIndex: (read) => {
        const floor = parts.latest();
        const onReady = (): void => this.#withFloor(floor, () => read.onReady());
        if (world.random.oneIn(rejectReadOneIn)) rejectRead(read, world.random.integer(2));
        else parts.service.readIndex(override(read, { onReady }));
      },
      propose: (kind, body, completion) => {
        const call = completion.call && this.#queue.openCalls.get(completion.call);
        if (call !== undefined) parts.checker.onCommand(call);
        this.#writeBefore(body);
        parts.service.propose(kind, body, completion);
      },
      as: (caller) => this.#withLateCommands(parts.service.as(caller)),
    });

    const defer = (run: () => void): void =>
      parts.member.later(0, () => this.#withFloor(parts.latest(), run));
    const commands = new QueueCommands(service, this.#writer);
    const claims = new Claims(service, {
      setTimer: (run, ms) => parts.member.later(1000 * ms, run),
    });
    this.#queue = new ObservedQueue(service, commands, { defer, claims, removals: new Removals() });
    this.#queue.onCleanedUp = (call) => this.#onCleanedUp(call);

    service.txnObservers.add({
      onTxn: () => {
        if (service.status().isRepairing) this.#abandonCalls();
      },
      onReplaced: () => this.#abandonCalls(),
    });
    parts.member.drains.add((isTimeUp) => {
      if (!claims.isStopping && claims.calls.size > 0) world.sites.count("lock.stopped");
      claims.stop();
      if (isTimeUp) this.#abandonCalls();
      if (claims.calls.size > 0) return false;

      // The member exits now, so it does nothing more for any call.
      for (const call of this.#queue.openCalls.keys()) this.#onCleanedUp(call);
      return true;
    });
  }

  /**
   * Lets the key be written ahead of the next commands for it, as continuous proclamations would.
   */
  writeContinuously(lease: LeaseId): void {
    this.#written = { lease, remaining: writesPerCallMax };
  }

  /** @param value makes it a Campaign. */
  lock(
    lease: LeaseId,
    value: Uint8Array | undefined,
    onEnd: (isGranted: boolean) => void,
  ): () => void {
    const { address, checker } = this.#parts;
    const { sites } = this.#world;
    const request = checker.onCall(toLatin1(queueKey(name, lease)), lease, address);
    const isPipelined = this.#queue.removals.unfinished({ address, cancelled: false });
    if (isPipelined) sites.count("lock.pipelined");

    const onFirst = (place: QueuePlace, revision: number): void => {
      const { createRevision, enteredRevision } = place;
      const hasWaited = this.#queue.waitedPlaces.has(place);
      sites.count(hasWaited ? "lock.waited" : "lock.atOnce");
      if (enteredRevision > createRevision) sites.count("lock.repeated");

      // After waiting, a grant needs a quorum read or equally recent state.
      const floor = hasWaited ? this.#floor : enteredRevision;
      checker.onGrant(request, { createRevision, revision, floor });
      onEnd(true);
    };

    const spec = { name, lease, value, errExpired: errMutexExpired };
    let hasEntered = false;
    const handler: UnaryMethod = (call) => {
      hasEntered = !this.#queue.claims.isStopping;
      if (hasEntered) this.#queue.openCalls.set(call, request);
      this.#queue.enter(call, spec, { onFirst, onRejected: (error) => call.fail(error) });
    };

    return this.#call("/v3lockpb.Lock/Lock", handler, emptyBytes, (error) => {
      sites.count(error === errMutexExpired ? "lock.expired" : "lock.rejected");
      if (error !== undefined && isSafeToRepeat(error)) checker.onRejected(request);
      if (error === errMutexExpired) checker.onExpired(request);
      if (!hasEntered) checker.onCleanedUp(request);
      onEnd(false);
    });
  }

  /** Deletes the key with Unlock, or with a transaction. */
  release(lease: LeaseId, form: "unlock" | "txn", onEnd: () => void): () => void {
    const { address, checker, member, service } = this.#parts;
    const key = queueKey(name, lease);
    const request = checker.onRelease(toLatin1(key), address);
    const end = (error: EtcdError | undefined): void => {
      if (error === undefined || isSafeToRepeat(error)) checker.onReleaseEnded(request);
      onEnd();
    };
    if (form === "unlock") return this.#unlock(key, end);

    const deletion = { key, rangeEnd: emptyBytes, prevKv: false };
    const success = [{ kind: "deleteRange", request: deletion } as const];
    const txn = encodeTxnRequest(new Writer(), { compare: [longCompare], success, failure: [] });
    const slow = override(service, {
      readIndex: (read) =>
        member.later(this.#world.random.integer(compareUsMax), () => service.readIndex(read)),
    });
    const kv = new KvService(slow, new Headers(service), this.#writer);
    return this.#call("/etcdserverpb.KV/Txn", kv.txn, txn, end);
  }

  /** Sends a write that changes nothing, but takes space in the write window. */
  sendIdleWrite(): void {
    this.#unlock(name, () => {});
  }

  /** The checker learns of the last command, and of a grant, at the end of the turn. */
  #onCleanedUp(call: ClientCall): void {
    // A member cannot write once it learns of its removal.
    if (this.#parts.member.member?.internals.directory.isSelfRemoved) this.#abandonCalls();

    const request = this.#queue.openCalls.get(call);
    this.#queue.openCalls.delete(call);
    if (request) this.#world.queue.after(1, () => this.#parts.checker.onCleanedUp(request));
  }

  #abandonCalls(): void {
    for (const call of this.#queue.openCalls.values()) this.#parts.checker.onAbandoned(call);
  }

  #writeBefore(command: Uint8Array): void {
    const { lease, remaining } = this.#written;
    const key = queueKey(name, lease);
    if (remaining === 0 || !toLatin1(command).includes(toLatin1(key))) return;

    this.#written.remaining--;
    this.#parts.checker.onWrite(toLatin1(key));
    this.#world.sites.count("lock.written");

    const exists = { ...isCreated({ key, createRevision: 0 }), result: CompareResult.greater };
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    const success = [{ kind: "put", request: { key, value: name, lease, ...flags } } as const];
    const txn = encodeTxnRequest(new Writer(), { compare: [exists], success, failure: [] });
    this.#parts.service.propose(CommandKind.txn, txn, {
      onOutcome: () => {},
      onRejected: () => {},
    });
  }

  #withFloor(floor: number, run: () => void): void {
    this.#floor = floor;
    run();
    this.#floor = 0;
  }

  /** Delays the cleanups of failed calls, since few seeds have a partition at the right moment. */
  #withLateCommands(service: MemberService): MemberService {
    const { random } = this.#world;
    return override(service, {
      propose: (kind, body, completion) => {
        const kept = Buffer.from(body);
        const delayUs = random.oneIn(2) ? 0 : random.integer(cleanupUsMax);
        this.#parts.member.later(delayUs, () => {
          this.#writeBefore(kept);
          service.propose(kind, kept, completion);
        });
      },
    });
  }

  #unlock(key: Uint8Array, onEnd: (error: EtcdError | undefined) => void): () => void {
    const handler: UnaryMethod = (call) =>
      this.#queue.commands.remove(key, {
        call,
        onDone: () => call.respond(emptyBytes),
        onRejected: (error) => call.fail(error),
      });
    return this.#call("/v3lockpb.Lock/Unlock", handler, emptyBytes, onEnd);
  }

  #call(
    path: string,
    handler: UnaryMethod,
    message: Uint8Array,
    onEnd: (error: EtcdError | undefined) => void,
  ): () => void {
    const { address, service } = this.#parts;
    const { removals } = this.#queue;
    return callHandler(service, { path, handler, message, address, onEnd, removals });
  }
}
