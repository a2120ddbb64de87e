// Tracks each connection's unfinished requests that can remove keys. Requests can overtake each
// other in many places: authentication, long compares, the write queue, and a batch that is lost on
// its way to the leader. They are therefore tracked from their arrival to their response.
//
// If such a request was sent before a Lock or Campaign, and has not succeeded when that call's
// command is applied, the call waits for its end and proposes the command again.

import type { ClientKey } from "../../base/collections/fairQueue.ts";
import type { EtcdError } from "../../base/errors.ts";
import { type ClientCall, clientOf } from "../../member/requester.ts";
import type { CapacityWaiter } from "../../protocol/memory/responseQueue.ts";
import { pathsWhere } from "../../protocol/methods.ts";
import type { MethodTable, StreamedParts, UnaryCall, UnaryMethod } from "../call.ts";
import { ForwardingCall } from "../callWrappers.ts";

export class Removals {
  /** A connection has an entry only while it has unfinished requests. */
  readonly #connections = new Map<ClientKey, ConnectionRemovals>();
  #count = 0;

  /** Apply it last, so that no other layer can delay a request before it is tracked. */
  wrap({ unary, stream }: MethodTable): MethodTable {
    const tracked = new Map(unary);
    for (const path of pathsWhere(({ removesKeys }) => removesKeys === true)) {
      const method = unary.get(path);
      if (method !== undefined) tracked.set(path, this.#tracked(method));
    }
    return { unary: tracked, stream };
  }

  /** @returns the unfinished requests of the call's connection; undefined if there are none. */
  unfinished(call: ClientCall): EarlierRemovals | undefined {
    const connection = this.#connections.get(clientOf({ call }).connection);
    return connection && new EarlierRemovals(connection, this.#count);
  }

  #tracked(method: UnaryMethod): UnaryMethod {
    return (call, message) => {
      const connection = this.#findOrAddConnection(call);
      this.#count++;
      const tracked = new RemovalCall(call, connection, this.#count);

      try {
        method(tracked, message);
      } catch (error) {
        tracked.end({ hasFailed: true });
        throw error;
      }
    };
  }

  #findOrAddConnection(call: ClientCall): ConnectionRemovals {
    const key = clientOf({ call }).connection;
    let connection = this.#connections.get(key);
    if (connection === undefined) {
      connection = new ConnectionRemovals(() => this.#connections.delete(key));
      this.#connections.set(key, connection);
    }
    return connection;
  }
}

class ConnectionRemovals {
  /** The numbers of the unfinished requests, in ascending order. */
  readonly unfinished = new Set<number>();
  failures = 0;
  /** The map is created when the first call has to wait. */
  waiting: Map<EarlierRemovals, () => void> | undefined;
  readonly #onIdle: () => void;

  constructor(onIdle: () => void) {
    this.#onIdle = onIdle;
  }

  end(number: number, hasFailed: boolean): void {
    if (!this.unfinished.delete(number)) return;
    if (hasFailed) this.failures++;
    if (this.unfinished.size === 0) this.#onIdle();

    if (this.waiting === undefined) return;
    // Calls begin to wait in the order of their commands, so the first nearly always ends first.
    for (const [earlier, onEnded] of this.waiting) {
      if (!earlier.haveEnded) break;
      this.waiting.delete(earlier);
      onEnded();
    }
  }
}

/** The requests of one connection that were unfinished at some moment. */
export class EarlierRemovals {
  readonly #connection: ConnectionRemovals;
  readonly #lastNumber: number;
  readonly #failuresBefore: number;

  constructor(connection: ConnectionRemovals, lastNumber: number) {
    this.#connection = connection;
    this.#lastNumber = lastNumber;
    this.#failuresBefore = connection.failures;
  }

  /** If true, no command that is proposed from now on can be applied before one of theirs. */
  get haveEnded(): boolean {
    const [oldest = Number.POSITIVE_INFINITY] = this.#connection.unfinished;
    return oldest > this.#lastNumber;
  }

  /**
   * If true, all their commands have been applied. A request that has failed may still take effect.
   */
  get haveSucceeded(): boolean {
    return this.haveEnded && this.#connection.failures === this.#failuresBefore;
  }

  /** Calls back once, within the call or later, unless `stopWaiting` is called first. */
  whenEnded(onEnded: () => void): void {
    if (this.haveEnded) {
      onEnded();
    } else {
      this.#connection.waiting ??= new Map();
      this.#connection.waiting.set(this, onEnded);
    }
  }

  stopWaiting(): void {
    this.#connection.waiting?.delete(this);
  }
}

/** A cancelled request ends like any other, since its command may still be applied. */
class RemovalCall extends ForwardingCall {
  readonly #connection: ConnectionRemovals;
  readonly #number: number;

  constructor(call: UnaryCall, connection: ConnectionRemovals, number: number) {
    super(call);
    this.#connection = connection;
    this.#number = number;
    connection.unfinished.add(number);
  }

  /**
   * Ends the tracking now: only the response is left, and a read that waits for a closed connection
   * never ends.
   */
  override mustWait(bytes: number, waiter: CapacityWaiter): boolean {
    this.end({ hasFailed: false });
    return super.mustWait(bytes, waiter);
  }

  override respond(message: Uint8Array): void {
    super.respond(message);
    this.end({ hasFailed: false });
  }

  override respondInParts(parts: readonly Uint8Array[], later?: StreamedParts): void {
    super.respondInParts(parts, later);
    this.end({ hasFailed: false });
  }

  override fail(error: EtcdError): void {
    super.fail(error);
    this.end({ hasFailed: true });
  }

  end({ hasFailed }: { readonly hasFailed: boolean }): void {
    this.#connection.end(this.#number, hasFailed);
  }
}
