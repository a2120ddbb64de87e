// An election has one leader at a time, which publishes a value that all clients can read.
import { EtcdError, StatusCode } from "../../base/errors.ts";
import { queuePrefix } from "../../base/queueKeys.ts";
import type { Compare } from "../../protocol/proto/kv.ts";
import type { CallOptions } from "../connection/channel.ts";
import { untilAnswered } from "../connection/retry.ts";
import { type Bytes, toBytes } from "../requests.ts";
import type { Pair } from "../results.ts";
import { compare, op } from "../txn.ts";
import { CompactedError } from "../watchEvent.ts";
import type { KeyStore } from "./keyStore.ts";
import type { Lease } from "./lease.ts";
import { type Held, type HoldOptions, holdPlace, leave } from "./lock.ts";
import { awaitFirst, enterQueue, type Place } from "./queue.ts";

/** The same message as in etcd's Go client. */
export const errNotElected = new EtcdError(StatusCode.failedPrecondition, "election: not leader");

export class Election {
  readonly #client: KeyStore;
  readonly #name: Bytes;

  /** @internal */
  constructor(client: KeyStore, name: Bytes) {
    this.#client = client;
    this.#name = name;
  }

  /** Waits until this client is the leader. `value` is published then. */
  async campaign(value: Bytes, options: HoldOptions = {}): Promise<Leadership> {
    const client = this.#client;
    const name = this.#name;
    return await holdPlace(client, name, options, async (held, signal) => {
      const place = await enterQueue(client, { name, lease: held.lease, value }, signal);
      const leadership = new Leadership(client, place, held);
      if (place.found !== undefined && !isSame(place.found.value, toBytes(value))) {
        await leadership.proclaim(value, { signal });
      }
      await awaitFirst(client, name, { place, signal });
      return leadership;
    });
  }

  /** The leader's key and value; undefined if there is no leader. */
  async leader(options: CallOptions = {}): Promise<Pair | undefined> {
    return (await this.#look(options)).pair;
  }

  /**
   * Yields the current value of the leader and all later ones, also those of later leaders.
   * Continues if members fail.
   */
  async *observe({ signal }: { readonly signal?: AbortSignal } = {}): AsyncGenerator<Pair, void> {
    const options = signal && { signal };
    for (;;) {
      const { pair, revision } = await untilAnswered(() => this.#look(options), signal);
      try {
        if (pair !== undefined) yield* this.#reign(pair, { from: revision + 1, ...options });
        else await this.#firstComer({ from: revision + 1, ...options });
      } catch (error) {
        // Read the current state again, since events are missing.
        if (!(error instanceof CompactedError)) throw error;
      }
    }
  }

  async #look(options: CallOptions = {}): Promise<{ pair: Pair | undefined; revision: number }> {
    const first = { sortBy: "create", order: "ascend", limit: 1, ...options } as const;
    const answer = await this.#client.getAll({ prefix: queuePrefix(toBytes(this.#name)) }, first);
    return { pair: answer.pairs[0], revision: answer.header.revision };
  }

  /** Yields all values of one leader until its end. */
  async *#reign(
    leader: Pair,
    options: { readonly from: number; readonly signal?: AbortSignal },
  ): AsyncGenerator<Pair, void> {
    const watch = this.#client.watch(leader.key, options);
    try {
      yield leader;
      for await (const { kind, pair } of watch) {
        if (kind === "delete") return;
        yield pair;
      }
    } finally {
      watch.close();
    }
  }

  async #firstComer(options: { readonly from: number; readonly signal?: AbortSignal }) {
    const prefix = queuePrefix(toBytes(this.#name));
    const watch = this.#client.watch({ prefix }, { ...options, filters: ["noDelete"] });
    for await (const _ of watch) return;
  }
}

/** The leadership of this client. It is valid while `lost` is not aborted. */
export class Leadership implements AsyncDisposable {
  readonly key: Uint8Array;
  /** Increases from leader to leader. */
  readonly revision: number;
  readonly lease: Lease;
  readonly #client: KeyStore;
  readonly #held: Held;

  /** @internal */
  constructor(client: KeyStore, place: Place, held: Held) {
    this.#client = client;
    this.key = place.key;
    this.revision = place.revision;
    this.lease = held.lease;
    this.#held = held;
  }

  /** Aborted if the lease could not be kept alive. Another client may be the leader then. */
  get lost(): AbortSignal {
    return this.lease.lost;
  }

  /** A condition for transactions that only the leader may commit: `txn().if(leadership.held)`. */
  get held(): Compare {
    return compare(this.key).createRevision("=", this.revision);
  }

  /**
   * Publishes a new value.
   * @throws {EtcdError} if this client is no longer the leader.
   */
  async proclaim(value: Bytes, options: CallOptions = {}): Promise<void> {
    const { succeeded } = await untilAnswered(
      () =>
        this.#client
          .txn()
          .if(this.held)
          .then(op.put(this.key, value, { lease: this.lease.id }))
          .commit(options),
      options.signal,
    );
    if (!succeeded) throw errNotElected;
  }

  /** Ends the leadership. The next client in the queue becomes the leader. */
  resign(): Promise<void> {
    return leave(this.#client, this.key, this.#held);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.resign();
  }
}

const isSame = (a: Uint8Array, b: Uint8Array): boolean =>
  a.length === b.length && a.every((byte, i) => byte === b[i]);
