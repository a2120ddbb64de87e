// The public API of the client. Each method checks its options and calls the module that implements it.

import { emptyBytes } from "../base/bytes.ts";
import { requestHistoryId, requestMemberList, requestStatus } from "./clusterCalls.ts";
import type { MemberListResult, StatusResult } from "./clusterResponses.ts";
import { Election } from "./concurrency/election.ts";
import type { KeyStore } from "./concurrency/keyStore.ts";
import {
  type Lease,
  type LeaseOptions,
  leaseOptions,
  type TimeToLive,
} from "./concurrency/lease.ts";
import { LeaseKeeper } from "./concurrency/leaseKeeper.ts";
import {
  acquireLock,
  type Lock,
  type LockOptions,
  lockOptions,
  runLocked,
  tryAcquireLock,
} from "./concurrency/lock.ts";
import type { CallOptions, Channel, ConnectionEvent } from "./connection/channel.ts";
import { retryWithin, type WaitOptions, withItemTimeout, withTimeout } from "./connection/retry.ts";
import {
  type FollowBatch,
  type FollowOptions,
  followOptions,
  followRange,
  type PageOptions,
  pageOptions,
  pagesOf,
} from "./follow.ts";
import type { HelperStore } from "./helpers/helperStore.ts";
import { LiveView, type ViewOptions } from "./helpers/liveView.ts";
import { type RegisterOptions, Registration } from "./helpers/registration.ts";
import { type HistoryEvent, type HistoryOptions, readHistory } from "./history.ts";
import { allKeys, type KeyScope } from "./keyScope.ts";
import { KvCalls } from "./kvCalls.ts";
import { Maintenance } from "./maintenance.ts";
import { describe, requiredInteger } from "./numbers.ts";
import {
  callOptions,
  compactOptions,
  deleteOptions,
  getOptions,
  historyOptions,
  putOptions,
  timeToLiveOptions,
  updateOptions,
  waitOptions,
  watchOptions,
} from "./options.ts";
import {
  type Bytes,
  type DeleteOptions,
  type KeyRange,
  leaseIdOf,
  putRequest,
  type RangeOptions,
  toBytes,
  type WriteOptions,
} from "./requests.ts";
import type { DeleteResult, Header, KeyValue, PutResult, RangeResult } from "./results.ts";
import {
  type RevertOptions,
  type RevertResult,
  type RevertToTimeOptions,
  revertOptions,
  revertRange,
} from "./revert.ts";
import { type ScanOptions, scanOptions, scanRange } from "./scan.ts";
import { TimeResolver } from "./timeResolver.ts";
import type { PointInTime, TimedRevision, TimeOptions } from "./times.ts";
import { writeWithTtl } from "./ttl.ts";
import { compare, type Txn } from "./txn.ts";
import { checkWriteOptions, warnUnknownOptions } from "./unknownOptions.ts";
import {
  countUsage,
  requestUsage,
  toUsageResult,
  type UsageOptions,
  type UsageResult,
  usageOptions,
  usageRequest,
} from "./usage.ts";
import type { Watch, WatchOptions } from "./watch.ts";
import { WatchPool } from "./watchPool.ts";

/**
 * A client. Every call may reject with a CallError, which has etcd's code and message, or with a
 * TypeError or RangeError if its arguments are invalid.
 */
export class Client implements KeyStore, Disposable {
  readonly #channel: Channel;
  readonly #kv: KvCalls;
  readonly #times: TimeResolver;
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
    this.#kv = new KvCalls(channel, parts.scope);
    this.#times = new TimeResolver(channel);
    this.maintenance = new Maintenance(channel);
  }

  /**
   * Returns a client that adds `prefix` to every key, including those of watches, locks and
   * elections. Both clients share a connection, so closing one closes both.
   * @example
   * await client.namespace("team-a/").put("color", "blue"); // writes team-a/color
   */
  namespace(prefix: Bytes): Client {
    return new Client(this.#channel, {
      watches: this.#watches,
      leases: this.#leases,
      scope: this.#scope.within(toBytes(prefix, "prefix")),
    });
  }

  /**
   * Reads one key.
   * @returns undefined if it does not exist.
   * @example
   * const port = (await client.get("port"))?.text();
   */
  async get(key: Bytes, options: ReadOptions = {}): Promise<KeyValue | undefined> {
    warnUnknownOptions("client.get", options, getOptions);
    const { pairs } = await this.#getAll(key, options);
    return pairs[0];
  }

  /**
   * Reads a range in one request. Use `scan` or `pages` for large ranges.
   * @example
   * const { pairs, count } = await client.getAll({ prefix: "web/" }, { limit: 10 });
   */
  getAll(range: KeyRange, options: ReadOptions = {}): Promise<RangeResult> {
    warnUnknownOptions("client.getAll", options, getOptions);
    return this.#getAll(range, options);
  }

  async #getAll(range: KeyRange, options: ReadOptions = {}): Promise<RangeResult> {
    if (options.at === undefined) return await this.#kv.range(range, options);
    return await withTimeout(options, async (wait) =>
      this.#kv.range(range, await this.#times.resolve({ ...options, ...wait })),
    );
  }

  /**
   * Creates or overwrites a key.
   * @example
   * await client.put("port", "8080");
   */
  async put(
    key: Bytes,
    value: Bytes,
    options: WriteOptions & CallOptions = {},
  ): Promise<PutResult> {
    checkWriteOptions("client.put", options, putOptions);
    if (options.ttl !== undefined) {
      return writeWithTtl(this.#channel, options, (leased) => this.put(key, value, leased));
    }
    return await this.#kv.put(key, value, options);
  }

  /**
   * Deletes a key or a range.
   * @example
   * const { deleted } = await client.delete({ prefix: "tmp/" });
   */
  async delete(range: KeyRange, options: DeleteOptions & CallOptions = {}): Promise<DeleteResult> {
    checkWriteOptions("client.delete", options, deleteOptions);
    return await this.#kv.delete(range, options);
  }

  /**
   * Writes a key only if it does not exist.
   * @returns undefined if it exists.
   * @example
   * const isNew = (await client.create("owner", "ann")) !== undefined;
   */
  async create(
    key: Bytes,
    value: Bytes,
    options: WriteOptions & CallOptions = {},
  ): Promise<PutResult | undefined> {
    checkWriteOptions("client.create", options, putOptions);
    if (options.ttl !== undefined) {
      return writeWithTtl(this.#channel, options, (leased) => this.create(key, value, leased));
    }
    return this.#kv.putIf(
      compare(key).createRevision("=", 0),
      putRequest({ key, value }, options),
      options,
    );
  }

  /**
   * Writes a key only if its `modRevision` still equals `options.revision` (compare-and-swap).
   * @returns undefined if the key was modified or deleted.
   * @example
   * const pair = await client.get("port");
   * if (pair) await client.update("port", "8081", { revision: pair.modRevision });
   */
  async update(
    key: Bytes,
    value: Bytes,
    options: { readonly revision: number } & WriteOptions & CallOptions,
  ): Promise<PutResult | undefined> {
    checkWriteOptions("client.update", options, updateOptions);
    if (options?.ttl !== undefined) {
      return writeWithTtl(this.#channel, options, (leased) =>
        this.update(key, value, { ...leased, revision: options.revision }),
      );
    }
    const unchanged = compare(key).modRevision(
      "=",
      requiredInteger("options.revision", options?.revision),
    );
    return this.#kv.putIf(unchanged, putRequest({ key, value }, options), options);
  }

  /**
   * Reads a range one page at a time. All pages are read at the same revision.
   * @example
   * for await (const page of client.pages({ all: true }, { size: 100 })) console.log(page.pairs);
   */
  pages(range: KeyRange, options: PageOptions = {}): AsyncGenerator<RangeResult, void> {
    warnUnknownOptions("client.pages", options, pageOptions);
    const store = { getAll: this.#getAll.bind(this) };
    return this.#times.iterate(options, (resolved) => pagesOf(store, range, resolved));
  }

  /**
   * Iterates over a range of any size, at a single revision.
   * @example
   * for await (const pair of client.scan({ prefix: "web/" })) console.log(pair.keyText());
   */
  scan(range: KeyRange, options: ScanOptions = {}): AsyncGenerator<KeyValue, void> {
    warnUnknownOptions("client.scan", options, scanOptions);
    const parts = {
      channel: this.#channel,
      scope: this.#scope,
      store: { getAll: this.#getAll.bind(this) },
    };
    return withItemTimeout(options, (wait) =>
      this.#times.iterate({ ...options, ...wait }, (resolved) => scanRange(parts, range, resolved)),
    );
  }

  /**
   * Yields a snapshot of a range and then every change, without gaps or duplicates. To resume after
   * a restart, save the `revision` of the last batch and pass `{ from: revision + 1 }`.
   * @example
   * for await (const batch of client.follow({ prefix: "web/" })) console.log(batch.events);
   */
  follow(range: KeyRange, options: FollowOptions = {}): AsyncGenerator<FollowBatch, void> {
    warnUnknownOptions("client.follow", options, followOptions);
    return withItemTimeout(options, (wait) => followRange(this, range, { ...options, ...wait }));
  }

  /**
   * Returns the changes of a key since the last compaction, oldest first, including deletions.
   * This also works with etcd, which records no times.
   * @example
   * for (const { time, pair } of await client.history("port")) console.log(time, pair.text());
   */
  history(key: Bytes, options: HistoryOptions = {}): Promise<readonly HistoryEvent[]> {
    warnUnknownOptions("client.history", options, historyOptions);
    const source = { channel: this.#channel, scope: this.#scope, store: this };
    return withTimeout(options, (wait) =>
      readHistory(source, toBytes(key, "key"), { ...options, ...wait }),
    );
  }

  /**
   * Finds the revision that was current at a time, to within a second.
   * @example
   * const { revision } = await client.revisionAt("1h");
   */
  async revisionAt(at: PointInTime, options: CallOptions = {}): Promise<TimedRevision> {
    warnUnknownOptions("client.revisionAt", options, callOptions);
    return await this.#times.revisionAt(at, options);
  }

  /**
   * Restores a range to an earlier revision or time: modified and deleted keys get their old values,
   * and newer keys are deleted. Keys that are written concurrently are left unchanged, and so are
   * keys with leases unless `includeLeased` is set.
   *
   * A revert is not atomic. It first reads all changes, up to a limit of 1 GiB, and then writes up
   * to 100 keys per transaction. A timeout or abort does not roll back committed transactions.
   * @example
   * await client.revert({ prefix: "config/" }, { revision: 42 });
   */
  async revert(
    range: KeyRange,
    options: RevertOptions | RevertToTimeOptions,
  ): Promise<RevertResult> {
    checkWriteOptions("client.revert", options, revertOptions);
    return withTimeout(options, async (wait) => {
      const resolved = await this.#times.resolveWithRetries({ ...options, ...wait });
      return revertRange(this, range, resolved as RevertOptions);
    });
  }

  /**
   * Starts building a transaction. Call `commit` to send it.
   * @example
   * await client.txn().if(compare("a").value("=", "1")).then(op.put("a", "2")).commit();
   */
  txn(): Txn {
    return this.#kv.txn();
  }

  /**
   * Counts the keys, live bytes, history bytes and revisions below a prefix, like `quorlet du`.
   * @example
   * const { prefixes, largestKeys } = await client.usage("web/", { depth: 2 });
   */
  async usage(prefix: Bytes = "", options: UsageOptions = {}): Promise<UsageResult> {
    warnUnknownOptions("client.usage", options, usageOptions);
    const request = usageRequest(this.#scope.key(toBytes(prefix, "prefix")), options);
    const report = await withTimeout(options, async (wait) => {
      const counted = await retryWithin(wait, () => requestUsage(this.#channel, request, wait));
      return counted ?? (await countUsage(new Client(this.#channel), request, wait));
    });
    return toUsageResult(report, this.#scope.key(emptyBytes).length);
  }

  /**
   * Discards the history before `revision`. With `physical`, waits until it is removed from disk.
   * @example
   * await client.compact((await client.status()).header.revision);
   */
  async compact(
    revision: number,
    options: { readonly physical?: boolean } & CallOptions = {},
  ): Promise<Header> {
    checkWriteOptions("client.compact", options, compactOptions);
    return await this.#kv.compact(revision, options);
  }

  /**
   * Watches a range for changes. The watch resumes automatically after a failover.
   * @example
   * for await (const { kind, pair } of client.watch({ prefix: "web/" })) console.log(kind, pair);
   */
  watch(range: KeyRange, options: WatchOptions = {}): Watch {
    warnUnknownOptions("client.watch", options, watchOptions);
    return this.#watches.watch(range, { ...options, scope: this.#scope, resumes: true });
  }

  /**
   * Grants a lease and keeps it alive. If a lease is granted despite a timeout or abort, it expires
   * after its TTL.
   * @example
   * const lease = await client.lease({ ttl: 10 });
   * await client.put("web/1", "up", { lease: lease.id });
   */
  async lease(options: LeaseOptions): Promise<Lease> {
    warnUnknownOptions("client.lease", options, leaseOptions);
    return await withTimeout(options, (wait) => this.#leases.grant({ ...options, ...wait }));
  }

  /**
   * Keeps an existing lease alive, such as one granted to another process.
   * @throws {EtcdError} NOT_FOUND if the lease does not exist.
   * @example
   * const lease = await client.keepLease(id);
   */
  async keepLease(id: bigint, options: CallOptions = {}): Promise<Lease> {
    warnUnknownOptions("client.keepLease", options, callOptions);
    return this.#leases.adopt(leaseIdOf(id), options);
  }

  /**
   * Renews a lease once for its whole TTL. After a timeout or abort, it may have been renewed.
   * @returns the TTL in seconds; -1 if the lease does not exist.
   * @example
   * const hasExpired = (await client.renewLease(id)) === -1;
   */
  async renewLease(id: bigint, options: WaitOptions = {}): Promise<number> {
    warnUnknownOptions("client.renewLease", options, waitOptions);
    return withTimeout(options, ({ signal }) => this.#leases.renewOnce(leaseIdOf(id), signal));
  }

  /**
   * Revokes a lease, which also deletes its keys. Succeeds if the lease no longer exists. After a
   * timeout or abort, it may have been revoked.
   * @example
   * await client.revokeLease(id);
   */
  async revokeLease(id: bigint, options: CallOptions = {}): Promise<void> {
    checkWriteOptions("client.revokeLease", options, callOptions);
    return this.#leases.revokeId(leaseIdOf(id), options);
  }

  /**
   * Lists the IDs of all leases.
   * @example
   * const ids = await client.leases();
   */
  leases(options: CallOptions = {}): Promise<readonly bigint[]> {
    warnUnknownOptions("client.leases", options, callOptions);
    return this.#leases.list(options);
  }

  /**
   * Returns the remaining time of a lease. `ttl` is -1 if the lease does not exist.
   * @example
   * const { ttl, keys } = await client.timeToLive(id, { keys: true });
   */
  async timeToLive(
    id: bigint,
    options: { readonly keys?: boolean } & CallOptions = {},
  ): Promise<TimeToLive> {
    warnUnknownOptions("client.timeToLive", options, timeToLiveOptions);
    return this.#leases.timeToLive(leaseIdOf(id), { ...options, keys: options.keys ?? false });
  }

  /**
   * Acquires a lock without waiting for its holder. The default timeout is five seconds.
   * @returns undefined if the lock is held.
   * @example
   * await using lock = await client.tryLock("job");
   * if (lock) await runJob({ signal: lock.lost });
   */
  tryLock(name: Bytes, options: LockOptions = {}): Promise<Lock | undefined> {
    warnUnknownOptions("client.tryLock", options, lockOptions);
    return tryAcquireLock(this, name, options);
  }

  /**
   * Waits for a lock. Waiting clients acquire it in the order of their requests.
   * @example
   * await using lock = await client.lock("job");
   * await client.txn().if(lock.held).then(op.put("result", "42")).commit();
   */
  lock(name: Bytes, options: LockOptions = {}): Promise<Lock> {
    warnUnknownOptions("client.lock", options, lockOptions);
    return acquireLock(this, name, options);
  }

  /**
   * Waits for a lock, calls `run` and releases the lock, even if `run` throws.
   * @throws the reason of `lock.lost` if the lock was lost before `run` finished.
   * @example
   * const report = await client.withLock("job", (lock) => runJob({ signal: lock.lost }));
   */
  async withLock<T>(
    name: Bytes,
    run: (lock: Lock) => T | Promise<T>,
    options: LockOptions = {},
  ): Promise<T> {
    warnUnknownOptions("client.withLock", options, lockOptions);
    if (typeof run !== "function")
      throw new TypeError(`run must be a function; received ${describe(run)}`);
    return runLocked(await acquireLock(this, name, options), run);
  }

  /**
   * Returns the election with this name, without joining it.
   * @example
   * const leadership = await client.election("scheduler").campaign("host-1");
   */
  election(name: Bytes): Election {
    return new Election(this, name, this.#helperStore());
  }

  /**
   * Writes a key and keeps it present until the registration is closed or the process ends. If the
   * key is attached to another client's lease, this waits until it is released. A timeout or abort
   * closes the registration.
   * @example
   * await using registration = await client.register("web/host-1", "10.0.0.1:80");
   */
  register(key: Bytes, value: Bytes, options: RegisterOptions = {}): Promise<Registration> {
    return Registration.start(this.#helperStore(), key, value, options);
  }

  /**
   * Loads the keys below a prefix into a read-only map, and keeps it current. The keys of the map
   * omit the prefix, and must be UTF-8. A timeout or abort closes the view.
   * @example
   * await using limits = await client.view("limits/", { codec: json(z.number()) });
   * console.log(limits.get("requests")); // the value of limits/requests
   */
  view<T>(
    prefix: Bytes,
    options: ViewOptions<T> & { readonly codec: object },
  ): Promise<LiveView<T>>;
  /**
   * Loads the keys below a prefix into a read-only map of text values, and keeps it current.
   * @example
   * await using hosts = await client.view("hosts/");
   */
  view(prefix: Bytes, options?: ViewOptions<string>): Promise<LiveView<string>>;
  view<T>(prefix: Bytes, options: ViewOptions<T> = {}): Promise<LiveView<T>> {
    return LiveView.start(this.#helperStore(), prefix, options);
  }

  #helperStore(): HelperStore {
    return {
      get: this.get.bind(this),
      getAll: this.getAll.bind(this),
      delete: this.delete.bind(this),
      txn: this.txn.bind(this),
      lease: this.lease.bind(this),
      revokeLease: this.revokeLease.bind(this),
      historyId: this.historyId.bind(this),
      watch: (range, options) =>
        this.#watches.watch(range, { ...options, scope: this.#scope, resumes: false }),
    };
  }

  /**
   * Lists the members with a linearizable read, as etcd's own clients do.
   * @example
   * const { members } = await client.memberList();
   */
  async memberList(options: CallOptions = {}): Promise<MemberListResult> {
    warnUnknownOptions("client.memberList", options, callOptions);
    return await requestMemberList(this.#channel, options);
  }

  /**
   * Returns the status of the member that handles the request, normally the leader.
   * @example
   * const { leader, dbSizeBytes } = await client.status();
   */
  async status(options: CallOptions = {}): Promise<StatusResult> {
    warnUnknownOptions("client.status", options, callOptions);
    return await requestStatus(this.#channel, options);
  }

  /**
   * Returns the random ID of the cluster's data, which changes when the cluster is restored or starts
   * empty. It is undefined for etcd, and until a member of release 0.5.0 has led the cluster. The
   * read is linearizable.
   * @example
   * const historyId = await client.historyId();
   */
  async historyId(options: CallOptions = {}): Promise<string | undefined> {
    warnUnknownOptions("client.historyId", options, callOptions);
    return await requestHistoryId(this.#channel, options);
  }

  /**
   * Calls the listener for every new and lost connection.
   * @returns a function that removes the listener.
   * @example
   * const stop = client.on("connection", ({ member, kind }) => console.log(member, kind));
   */
  on(event: "connection", listener: (event: ConnectionEvent) => void): () => void {
    if (event !== "connection")
      throw new RangeError(`event must be "connection"; received ${describe(event)}`);
    return this.#channel.onConnection?.(listener) ?? (() => {});
  }

  /**
   * Closes the connections and rejects pending requests. The client's leases are no longer renewed,
   * so its leases, locks and leaderships are reported as lost.
   * @example
   * client.close();
   */
  close(): void {
    this.#watches.close();
    this.#leases.close();
    this.#channel.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

type ReadOptions = RangeOptions & TimeOptions & CallOptions;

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
