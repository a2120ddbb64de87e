// The connection of an ordered client to one incarnation of a member. Both directions keep their
// order, but can stall, as behind a proxy. The member's side runs the server's code for sessions.

import type { UnaryMethod } from "../../api/call.ts";
import { Headers } from "../../api/header.ts";
import { KvService } from "../../api/kv/kv.ts";
import { SessionWrites } from "../../api/sessionWrites.ts";
import { noMember } from "../../base/brand.ts";
import { type EtcdError, errTimeoutConnectionLost } from "../../base/errors.ts";
import type { Member } from "../../member/member.ts";
import { allCancelled, type Fence } from "../../protocol/ordering/fence.ts";
import { encodePutRequest } from "../../protocol/proto/encodeRequests.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { type OrderedWrite, orderedPrefix } from "../checkers/lateWrites.ts";
import type { SimMember } from "../simMember.ts";
import type { World } from "../world.ts";
import { callHandler } from "./handlerCall.ts";
import { kvPaths, putRequest } from "./requests.ts";

const delayUsMax = 2_000;
const stallOneIn = 12;
const stallUsMax = 3_000_000;

export type OnWriteEnd = (error: EtcdError | undefined) => void;

/** Runs messages in the order in which they were sent. */
class Direction {
  readonly #world: World;
  readonly #messages: (() => void)[] = [];
  #lastArrivalUs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** @param schedule runs its function after the delay, or later. */
  send(message: () => void, schedule: (delayUs: number, run: () => void) => void): void {
    const { queue, random, config } = this.#world;
    const isStalled = queue.nowUs < config.faultsUs && random.oneIn(stallOneIn);
    const arrivalUs = queue.nowUs + random.integer(isStalled ? stallUsMax : delayUsMax);
    this.#lastArrivalUs = Math.max(this.#lastArrivalUs, arrivalUs);

    this.#messages.push(message);
    schedule(this.#lastArrivalUs - queue.nowUs, () => this.#messages.shift()?.());
  }
}

export class OrderedConnection {
  readonly name: string;
  readonly member: SimMember;
  readonly #world: World;
  readonly #incarnation: Member | undefined;
  readonly #toMember: Direction;
  readonly #toClient: Direction;

  /** The client's side. */
  readonly #open = new Map<OrderedWrite, OnWriteEnd>();
  readonly #knowsMember: boolean;
  #sentCancelCount = 0;
  #isClosed = false;

  /** The member's side, with the function that cancels each call. */
  readonly #writes: SessionWrites;
  readonly #calls = new Map<OrderedWrite, () => void>();

  constructor(world: World, member: SimMember, name: string) {
    this.name = name;
    this.member = member;
    this.#world = world;
    this.#incarnation = member.member;
    this.#toMember = new Direction(world);
    this.#toClient = new Direction(world);
    this.#knowsMember = !world.random.oneIn(4);

    const confirm = (): void => this.#send(() => this.#writes.session?.onConfirmed());
    this.#writes = new SessionWrites(member.sessions, () => this.#respond(confirm));
  }

  get isOpen(): boolean {
    return !this.#isClosed && this.member.member === this.#incarnation;
  }

  put(write: OrderedWrite, onEnd: OnWriteEnd): void {
    this.#open.set(write, onEnd);
    this.#send(() => this.#serve(write));
  }

  /** The write gets no response. */
  cancel(write: OrderedWrite): void {
    if (!this.#open.delete(write)) return;

    this.#sentCancelCount++;
    this.#send(() => {
      const { session } = this.#writes;
      if (session !== undefined) session.cancelCount++;
      this.#calls.get(write)?.();
    });
  }

  /** Fails the open writes. The member may still receive them, before it learns of the end. */
  close(): void {
    this.#send(() => {
      this.#writes.session?.close();
      for (const cancel of [...this.#calls.values()]) cancel();
    });
    this.#isClosed = true;

    const callbacks = [...this.#open.values()];
    this.#open.clear();
    for (const onEnd of callbacks) onEnd(errTimeoutConnectionLost);
  }

  createFence(): Fence {
    return {
      member: this.#knowsMember ? this.member.id : noMember,
      session: this.name,
      cancelCount: this.#isClosed ? allCancelled : this.#sentCancelCount,
    };
  }

  #serve(write: OrderedWrite): void {
    this.member.withService((service) => {
      const kv = new KvService(service, new Headers(service), new Writer());
      const put: UnaryMethod = (call, message) => {
        write.isCancelled = () => call.cancelled;
        kv.put(call, message);
      };

      const request = putRequest(`${orderedPrefix}${write.client}`, write.value, false);
      const cancel = callHandler(service, {
        path: kvPaths.put,
        message: encodePutRequest(new Writer(), request),
        address: this.name,
        handler: (call, message) => this.#writes.run(this.name, put, call, message),
        onEnd: (error) => this.#respond(() => this.#onResponse(write, error)),
      });
      this.#calls.set(write, cancel);
    });
  }

  #onResponse(write: OrderedWrite, error: EtcdError | undefined): void {
    const onEnd = this.#open.get(write);
    this.#open.delete(write);
    onEnd?.(error);
  }

  #send(message: () => void): void {
    if (!this.isOpen) return;
    this.#toMember.send(message, (delayUs, run) => this.member.later(delayUs, run));
  }

  #respond(message: () => void): void {
    this.#toClient.send(message, (delayUs, run) => this.#world.queue.after(delayUs, run));
  }
}
