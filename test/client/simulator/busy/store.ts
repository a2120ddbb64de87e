// A model of a cluster's keys, transactions, leases and compaction. Keys and values are Latin-1.
import { LeaseId, noLease } from "../../../../src/base/brand.ts";
import { fromLatin1, toLatin1 } from "../../../../src/base/bytes.ts";
import { errCompacted, errFutureRevision, errLeaseNotFound } from "../../../../src/base/errors.ts";
import {
  type Compare,
  CompareResult,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  SortOrder,
  SortTarget,
  type TxnRequest,
} from "../../../../src/protocol/proto/kv.ts";
import type {
  DeleteRangeReply,
  OpReply,
  PutReply,
  RangeReply,
  TxnReply,
} from "../../../../src/protocol/proto/responses.ts";
import { Writer } from "../../../../src/protocol/proto/writer.ts";
import { type Change, History } from "./history.ts";

export interface StoredChange extends Change {
  readonly version: number;
  readonly lease: LeaseId;
}

interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

interface StoredLease {
  readonly ttlSec: number;
  renewedMs: number;
}

const writer = new Writer();

export function encodeRow(change: StoredChange, keysOnly = false): Uint8Array {
  writer.id(0x30, change.lease);
  if (!keysOnly) writer.bytes(0x2a, fromLatin1(change.value ?? ""));
  writer.integer(0x20, change.version);
  writer.integer(0x18, change.revision);
  writer.integer(0x10, change.createRevision);
  writer.string(0x0a, change.key);
  return Buffer.from(writer.finish());
}

export function createKeyFilter({ key, rangeEnd }: KeyRange): (key: string) => boolean {
  const from = toLatin1(key);
  const to = toLatin1(rangeEnd);
  if (to === "") return (other) => other === from;
  return (other) => other >= from && (to === "\0" || other < to);
}

/** A bound of 0 is no bound. */
const isWithin = (value: number, min: number, max: number): boolean =>
  value >= min && (max === 0 || value <= max);

function holds({ result, operand }: Compare, change: StoredChange | undefined): boolean {
  if (operand === undefined) throw new Error("the model lacks this comparison");
  if (operand.kind === "value") {
    if (change?.value === undefined) return false;
    return isResult(result, BigInt(Buffer.compare(fromLatin1(change.value), operand.value)));
  }

  const actual = {
    version: change?.version,
    create: change?.createRevision,
    mod: change?.revision,
    lease: change?.lease,
  }[operand.kind];
  return isResult(result, BigInt(actual ?? 0) - BigInt(operand.value));
}

function isResult(result: Compare["result"], difference: bigint): boolean {
  if (result === CompareResult.greater) return difference > 0n;
  if (result === CompareResult.less) return difference < 0n;
  return (difference === 0n) === (result === CompareResult.equal);
}

/** Its methods throw the `EtcdError` with which a member would respond. */
export class ModelStore {
  readonly history = new History<StoredChange>();
  compactRevision = 0;
  readonly #nowMs: () => number;
  readonly #leases = new Map<LeaseId, StoredLease>();
  #lastLeaseId = 0x100n;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  range(request: RangeRequest): RangeReply {
    const { revision } = this.history;
    if (request.revision > revision) throw errFutureRevision;
    if (request.revision > 0 && request.revision < this.compactRevision) throw errCompacted;

    const all = this.#list(request, request.revision || revision);
    const found = all.filter(
      (one) =>
        !request.countOnly &&
        isWithin(one.revision, request.minModRevision, request.maxModRevision) &&
        isWithin(one.createRevision, request.minCreateRevision, request.maxCreateRevision),
    );
    if (request.sortTarget === SortTarget.create) {
      found.sort((a, b) => a.createRevision - b.createRevision);
    } else if (request.sortTarget !== SortTarget.key) {
      throw new Error("the model lacks this order");
    }
    if (request.sortOrder === SortOrder.descend) found.reverse();

    const page = found.slice(0, request.limit || undefined);
    const rows = page.map((change) => encodeRow(change, request.keysOnly));
    return { kind: "range", revision, rows, more: rows.length < found.length, count: all.length };
  }

  /** @param revision all writes of a transaction have the same one. */
  put(request: PutRequest, revision = this.history.revision + 1): PutReply {
    const key = toLatin1(request.key);
    const previous = this.history.get(key);
    const lease = request.ignoreLease ? (previous?.lease ?? noLease) : request.lease;
    if (lease !== noLease && !this.#leases.has(lease)) throw errLeaseNotFound;

    this.history.add({
      key,
      value: request.ignoreValue ? previous?.value : toLatin1(request.value),
      revision,
      createRevision: previous?.createRevision ?? revision,
      version: (previous?.version ?? 0) + 1,
      lease,
    });
    return { kind: "put", revision, prevRow: undefined };
  }

  deleteRange(request: DeleteRangeRequest, revision = this.history.revision + 1): DeleteRangeReply {
    const found = this.#list(request);
    this.#delete(found, revision);

    const deleted = found.length;
    return { kind: "deleteRange", revision: this.history.revision, deleted, prevRows: [] };
  }

  txn(request: TxnRequest, revision = this.history.revision + 1): TxnReply {
    const succeeded = request.compare.every((compare) => {
      const found = this.#list(compare, revision - 1);
      return (found.length > 0 ? found : [undefined]).every((change) => holds(compare, change));
    });

    const ops = succeeded ? request.success : request.failure;
    const results = ops.map((op) => this.#apply(op, revision));
    return { kind: "txn", revision: this.history.revision, succeeded, results };
  }

  grant(ttlSec: number): LeaseId {
    this.#lastLeaseId++;
    const id = LeaseId(this.#lastLeaseId);
    this.#leases.set(id, { ttlSec, renewedMs: this.#nowMs() });
    return id;
  }

  /** @returns the TTL, or 0 if the lease does not exist. */
  renew(id: LeaseId): number {
    const lease = this.#leases.get(id);
    if (lease !== undefined) lease.renewedMs = this.#nowMs();
    return lease?.ttlSec ?? 0;
  }

  timeToLive(id: LeaseId): { readonly ttlSec: number; readonly grantedTtlSec: number } {
    const lease = this.#leases.get(id);
    if (lease === undefined) return { ttlSec: -1, grantedTtlSec: 0 };

    const ttlSec = Math.floor(lease.ttlSec - (this.#nowMs() - lease.renewedMs) / 1_000);
    return { ttlSec: Math.max(0, ttlSec), grantedTtlSec: lease.ttlSec };
  }

  revoke(id: LeaseId): void {
    if (!this.#leases.delete(id)) throw errLeaseNotFound;

    const attached = this.history.changes.filter(
      (change) => change.lease === id && this.history.get(change.key) === change,
    );
    this.#delete(attached, this.history.revision + 1);
  }

  /** Revokes the leases whose TTL has ended at least `graceMs` ago. */
  expireLeases(graceMs: number): void {
    for (const [id, { ttlSec, renewedMs }] of this.#leases) {
      if (this.#nowMs() >= renewedMs + ttlSec * 1_000 + graceMs) this.revoke(id);
    }
  }

  /** A new leader starts each TTL again. */
  extendLeases(): void {
    for (const id of this.#leases.keys()) this.renew(id);
  }

  #apply(op: RequestOp, revision: number): OpReply {
    switch (op.kind) {
      case "range":
        return this.range(op.request);
      case "put":
        return this.put(op.request, revision);
      case "deleteRange":
        return this.deleteRange(op.request, revision);
      case "txn":
        return this.txn(op.request, revision);
      default:
        throw new Error("the model lacks empty operations");
    }
  }

  #list(range: KeyRange, revision?: number): StoredChange[] {
    if (range.rangeEnd.length > 0) return this.history.list(createKeyFilter(range), revision);

    const change = this.history.get(toLatin1(range.key), revision);
    return change === undefined ? [] : [change];
  }

  #delete(changes: readonly StoredChange[], revision: number): void {
    const deletion = { value: undefined, revision, createRevision: 0, version: 0, lease: noLease };
    for (const { key } of changes) this.history.add({ key, ...deletion });
  }
}
