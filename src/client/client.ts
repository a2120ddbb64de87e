// The client of a cluster: typed calls over any channel.

import { emptyBytes } from "../base/bytes.ts";
import {
  decodeCompactionResponse,
  decodeDeleteRangeResponse,
  decodePutResponse,
  decodeRangeResponse,
  decodeTxnResponse,
} from "../protocol/proto/decodeResponses.ts";
import {
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
} from "../protocol/proto/encodeRequests.ts";
import type { CompactionRequest, Compare, RequestOp } from "../protocol/proto/kv.ts";
import { Writer } from "../protocol/proto/writer.ts";
import {
  decodeMemberList,
  decodeStatus,
  type MemberListResult,
  type StatusResult,
} from "./clusterResponses.ts";
import { Election } from "./concurrency/election.ts";
import type { KeyStore } from "./concurrency/keyStore.ts";
import type { Lease, LeaseOptions, TimeToLive } from "./concurrency/lease.ts";
import { LeaseKeeper } from "./concurrency/leaseKeeper.ts";
import { acquireAtOnce, acquireLock, type HoldOptions, type Lock } from "./concurrency/lock.ts";
import type { CallOptions, Channel, ConnectionEvent } from "./connection/channel.ts";
import {
  type FollowBatch,
  type FollowOptions,
  followRange,
  type PageOptions,
  pagesOf,
} from "./follow.ts";
import { allKeys, type KeyScope } from "./keyScope.ts";
import { Maintenance } from "./maintenance.ts";
import { integerOf } from "./numbers.ts";
import {
  type Bytes,
  type DeleteOptions,
  deleteRequest,
  type KeyRange,
  leaseIdOf,
  type PutOptions,
  putRequest,
  type RangeOptions,
  rangeRequest,
  toBytes,
} from "./requests.ts";
import {
  type DeleteResult,
  type Header,
  ownAnswer,
  type Pair,
  type PutResult,
  parsed,
  type RangeResult,
  toDeleteResult,
  toHeader,
  toPutResult,
  toRangeResult,
  toTxnResult,
} from "./results.ts";
import { type RevertOptions, type RevertResult, revertRange } from "./revert.ts";
import { type ScanOptions, scanRange } from "./scan.ts";
import { compare, op, Txn } from "./txn.ts";
import { ask } from "./unaryCall.ts";
import type { Watch, WatchOptions } from "./watch.ts";
import { WatchPool } from "./watchPool.ts";

/**
 * A client. Every call may reject with a CallError, which has etcd's code and message, or with a
 * TypeError or RangeError if its arguments are invalid.
 */
export class Client implements KeyStore {
  readonly #channel: Channel;
  readonly #writer = new Writer();
  readonly #watches: WatchPool;
  readonly #leases: LeaseKeeper;
  readonly #scope: KeyScope;
  /** Calls for operators: members, alarms, defragmentation, snapshots. */
  readonly maintenance: Maintenance;

  /**
   * The client takes ownership of the channel.
   * @param parts shared with the client from which this one was created.
   * @internal
   */
  constructor(channel: Channel, parts: ClientParts = partsOf(channel)) {
    this.#channel = channel;
    this.#watches = parts.watches;
    this.#leases = parts.leases;
    this.#scope = parts.scope;
    this.maintenance = new Maintenance(channel);
  }

  /**
   * A client for the keys that begin with `prefix`, as a key space of their own. The prefix applies
   * to every call, watch, lock and election. Both clients share a connection, so closing one closes
   * both.
   */
  namespace(prefix: Bytes): Client {
    return new Client(this.#channel, {
      watches: this.#watches,
      leases: this.#leases,
      scope: this.#scope.within(toBytes(prefix)),
    });
  }

  /**
   * Reads one key.
   * @returns undefined if it does not exist.
   */
  async get(key: Bytes, options: RangeOptions & CallOptions = {}): Promise<Pair | undefined> {
    const { pairs } = await this.getAll(key, options);
    return pairs[0];
  }

  /** Reads the keys of a range. The result includes the header of the answer. */
  async getAll(range: KeyRange, options: RangeOptions & CallOptions = {}): Promise<RangeResult> {
    const request = encodeRangeRequest(
      this.#writer,
      this.#scope.keys(rangeRequest(range, options)),
    );
    const question = { path: "/etcdserverpb.KV/Range", name: "get", keys: range };
    const answer = await ask(this.#channel, question, request, options);
    return toRangeResult(parsed(decodeRangeResponse(ownAnswer(answer))), this.#scope);
  }

  async put(key: Bytes, value: Bytes, options: PutOptions & CallOptions = {}): Promise<PutResult> {
    const request = encodePutRequest(
      this.#writer,
      this.#scope.put(putRequest({ key, value }, options)),
    );
    const question = { path: "/etcdserverpb.KV/Put", name: "put", keys: key, isWrite: true };
    const answer = await ask(this.#channel, question, request, options);
    const kept = options.previous === true ? ownAnswer(answer) : answer;
    return toPutResult(parsed(decodePutResponse(kept)), this.#scope);
  }

  async delete(range: KeyRange, options: DeleteOptions & CallOptions = {}): Promise<DeleteResult> {
    const request = encodeDeleteRangeRequest(
      this.#writer,
      this.#scope.keys(deleteRequest(range, options)),
    );
    const path = "/etcdserverpb.KV/DeleteRange";
    const question = { path, name: "delete", keys: range, isWrite: true };
    const answer = await ask(this.#channel, question, request, options);
    const kept = options.previous === true ? ownAnswer(answer) : answer;
    return toDeleteResult(parsed(decodeDeleteRangeResponse(kept)), this.#scope);
  }

  /**
   * Writes a key only if it does not exist.
   * @returns undefined if it exists.
   */
  async create(
    key: Bytes,
    value: Bytes,
    options: PutOptions & CallOptions = {},
  ): Promise<PutResult | undefined> {
    return this.#putIf(compare(key).createRevision("=", 0), op.put(key, value, options), options);
  }

  /**
   * Writes a key only if it is unchanged since it was read. `revision` is the `modRevision` of the
   * pair.
   *
   * @returns undefined if the key was changed or deleted.
   */
  async update(
    key: Bytes,
    value: Bytes,
    options: { readonly revision: number } & PutOptions & CallOptions,
  ): Promise<PutResult | undefined> {
    const unchanged = compare(key).modRevision("=", options.revision);
    return this.#putIf(unchanged, op.put(key, value, options), options);
  }

  async #putIf(
    condition: Compare,
    put: RequestOp,
    options: CallOptions,
  ): Promise<PutResult | undefined> {
    const { header, succeeded, results } = await this.txn().if(condition).then(put).commit(options);
    const [result] = results;
    if (!succeeded || result?.kind !== "put") return undefined;
    return { header, previous: result.previous };
  }

  /** Reads the pairs of a range in pages. All pages show the revision of the first one. */
  pages(range: KeyRange, options: PageOptions = {}): AsyncGenerator<RangeResult, void> {
    return pagesOf(this, range, options);
  }

  /** Yields all pairs of a range of any length, as they were at the revision of the first read. */
  scan(range: KeyRange, options: ScanOptions = {}): AsyncGenerator<Pair, void> {
    const parts = { channel: this.#channel, scope: this.#scope, store: this };
    return scanRange(parts, range, options);
  }

  /**
   * Yields all pairs of a range first and then every change, without gaps or repetitions. To
   * continue later, even in another process, pass the `revision` of the last batch: `{ from:
   * revision + 1 }`. See follow.ts.
   */
  follow(range: KeyRange, options: FollowOptions = {}): AsyncGenerator<FollowBatch, void> {
    return followRange(this, range, options);
  }

  /**
   * Puts a range back as it was at a revision that is not compacted: changed and deleted keys get
   * their old value, and keys that were created since are deleted. Keys that are written meanwhile
   * stay as they are. See revert.ts.
   */
  revert(range: KeyRange, options: RevertOptions): Promise<RevertResult> {
    return revertRange(this, range, options);
  }

  /** Creates an empty transaction; see txn.ts. */
  txn(): Txn {
    return new Txn(async (request, options) => {
      const bytes = encodeTxnRequest(this.#writer, this.#scope.txn(request));
      const question = { path: "/etcdserverpb.KV/Txn", name: "txn", isWrite: true };
      const answer = await ask(this.#channel, question, bytes, options);
      return toTxnResult(parsed(decodeTxnResponse(ownAnswer(answer))), this.#scope);
    });
  }

  /**
   * Deletes the history before `revision`. With `physical`, it answers when the history is also
   * deleted from the disk.
   */
  async compact(
    revision: number,
    options: { readonly physical?: boolean } & CallOptions = {},
  ): Promise<Header> {
    const request: CompactionRequest = {
      revision: integerOf("revision", revision),
      physical: options.physical ?? false,
    };
    const bytes = encodeCompactionRequest(this.#writer, request);
    const question = { path: "/etcdserverpb.KV/Compact", name: "compact", isWrite: true };
    const answer = await ask(this.#channel, question, bytes, options);
    return toHeader(parsed(decodeCompactionResponse(answer)).header);
  }

  /**
   * Watches a range, starting now: `for await (const event of client.watch({ prefix: "a/" }))`. The
   * watch continues if members fail or the leader changes. See watch.ts.
   */
  watch(range: KeyRange, options: WatchOptions = {}): Watch {
    return this.#watches.watch(range, { ...options, scope: this.#scope });
  }

  /** Creates a lease and keeps it alive. To attach a key, put it with `{ lease: lease.id }`. */
  lease(options: LeaseOptions): Promise<Lease> {
    return this.#leases.grant(options);
  }

  /**
   * Keeps a lease alive that was granted to another client or an earlier run.
   * @throws {CallError} NOT_FOUND
   */
  async keepLease(id: bigint, options: CallOptions = {}): Promise<Lease> {
    return this.#leases.adopt(leaseIdOf(id), options);
  }

  /**
   * Renews a lease once for its whole TTL.
   * @returns the TTL in seconds; -1 if the lease does not exist.
   */
  async renewLease(id: bigint, options: { readonly signal?: AbortSignal } = {}): Promise<number> {
    return this.#leases.renewOnce(leaseIdOf(id), options.signal);
  }

  /** Revokes a lease, which also deletes its keys. Succeeds if the lease no longer exists. */
  async revokeLease(id: bigint, options: CallOptions = {}): Promise<void> {
    return this.#leases.revokeId(leaseIdOf(id), options);
  }

  /** The ids of all leases. */
  leases(options: CallOptions = {}): Promise<readonly bigint[]> {
    return this.#leases.list(options);
  }

  /** `ttl` is -1 if the lease does not exist. */
  async timeToLive(
    id: bigint,
    options: { readonly keys?: boolean } & CallOptions = {},
  ): Promise<TimeToLive> {
    return this.#leases.timeToLive(leaseIdOf(id), { ...options, keys: options.keys ?? false });
  }

  /**
   * Acquires the lock if it is free.
   * @returns undefined if it is not.
   */
  tryLock(name: Bytes, options: HoldOptions = {}): Promise<Lock | undefined> {
    return acquireAtOnce(this, name, options);
  }

  /** Waits until the lock is acquired; see lock.ts. */
  lock(name: Bytes, options: HoldOptions = {}): Promise<Lock> {
    return acquireLock(this, name, options);
  }

  election(name: Bytes): Election {
    return new Election(this, name);
  }

  /** Lists the members with a linearizable read, as etcd's own clients do. */
  async memberList(options: CallOptions = {}): Promise<MemberListResult> {
    this.#writer.bool(0x08, true);
    const request = this.#writer.finish();
    const question = { path: "/etcdserverpb.Cluster/MemberList", name: "memberList" };
    const answer = await ask(this.#channel, question, request, options);
    return parsed(decodeMemberList(answer));
  }

  /** The status of the member that answers: the leader if it is known. */
  async status(options: CallOptions = {}): Promise<StatusResult> {
    const question = { path: "/etcdserverpb.Maintenance/Status", name: "status" };
    return parsed(decodeStatus(await ask(this.#channel, question, emptyBytes, options)));
  }

  /**
   * Calls the listener for every new and lost connection.
   * @returns a function that removes the listener.
   */
  on(event: "connection", listener: (event: ConnectionEvent) => void): () => void {
    if (event !== "connection") throw new RangeError(`there is no event ${String(event)}`);
    return this.#channel.onConnection?.(listener) ?? (() => {});
  }

  /**
   * Fails all open calls. Leases, locks and leaderships of this client are lost, since it no longer
   * keeps them alive.
   */
  close(): void {
    this.#watches.close();
    this.#leases.close();
    this.#channel.close();
  }
}

interface ClientParts {
  readonly watches: WatchPool;
  readonly leases: LeaseKeeper;
  readonly scope: KeyScope;
}

const partsOf = (channel: Channel): ClientParts => ({
  watches: new WatchPool(channel),
  leases: new LeaseKeeper(channel),
  scope: allKeys,
});
