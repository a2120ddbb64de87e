import { LeaseId, noLease } from "../base/brand.ts";
import { toLatin1 } from "../base/bytes.ts";
import { Writer } from "../protocol/proto/writer.ts";
import { SnapshotFile } from "../restore/snapshotFile.ts";
import { decodeEtcdLease, type EtcdLease, encodeEtcdLease } from "../state/etcdFormat/etcdLease.ts";
import { EtcdKeyWriter } from "../state/mvcc/rows/etcdRow.ts";
import { RowFlag } from "../state/mvcc/rows/row.ts";
import type { BucketWriter } from "../storage/bolt/bucketWriter.ts";
import { DbFileWriter, headPages } from "../storage/bolt/dbFile.ts";
import type { BoltEntry, BoltFile } from "../storage/bolt/fileReader.ts";
import { pageBytes } from "../storage/bolt/page.ts";
import type { Change } from "./events.ts";
import type { Segment } from "./segment.ts";
import type { Transfer } from "./snapshots.ts";

const chunkBytes = 1 << 20;
const headBytes = 3 * pageBytes;
/** The TTL of a lease that had expired or was revoked before the backup could look it up. */
export const unknownLeaseTtlSec = 60;
/** Each tracked key takes about 200 bytes. */
export const trackedKeysMax = 50_000;
const storedPut = Uint8Array.of(RowFlag.put);
const storedTombstone = Uint8Array.of(RowFlag.tombstone);

export class RestoredFile {
  readonly #snapshot: BoltFile;
  readonly #transfer: Transfer;
  readonly #database = new DbFileWriter((bytes, fillBytes) => this.#addPages(bytes, fillBytes));
  readonly #keys: BucketWriter = this.#database.bucket("key");
  readonly #revisionWriter = new EtcdKeyWriter();
  readonly #writer = new Writer();
  /** The TTL of each lease that a change attached; 0 if unknown. IDs are unsigned, as rows sort. */
  readonly #leases = new Map<bigint, number>();
  /** The lease of each key whose last change attached one. The keys are decoded as Latin-1. */
  readonly #leaseByKey = new Map<string, bigint>();
  /** The leases of keys beyond `trackedKeysMax`. They are added even if those keys are deleted. */
  readonly #untrackedLeases = new Set<bigint>();

  #pages: Buffer[] = [];
  #pendingBytes = 0;
  #writtenBytes = headBytes;
  #revision = 0;
  #subRevision = 0;
  /** The number of leases that got `unknownLeaseTtlSec`. It is final after `finish`. */
  unknownLeaseCount = 0;

  /** @param transfer has the empty file to write. */
  constructor(snapshot: BoltFile, transfer: Transfer) {
    this.#snapshot = snapshot;
    this.#transfer = transfer;
  }

  /** Copies the snapshot's keys. This must be called before the other methods. */
  async copyKeys(): Promise<void> {
    for (const { name, rows } of this.#snapshot.buckets()) {
      if (`${name}` === "key") await this.#copy(rows, this.#keys);
    }
  }

  /** Adds changes in the order of their revisions, with the TTLs from their segment. */
  async addChanges(changes: Iterable<Change>, ttls: Segment["leases"]): Promise<void> {
    for (const { revision, isDelete, key, keyValue, lease } of changes) {
      this.#subRevision = revision === this.#revision ? this.#subRevision + 1 : 0;
      this.#revision = revision;

      const kind = isDelete ? storedTombstone : storedPut;
      // For a deletion, etcd stores only the key.
      if (isDelete) this.#writer.bytes(0x0a, key);
      const value = isDelete ? this.#writer.finish() : keyValue;
      this.#keys.add(this.#revisionWriter.write(revision, this.#subRevision, kind), value);

      this.#trackLease(key, lease);
      if (this.#pendingBytes >= chunkBytes) await this.#writePages();
    }

    for (const [text, ttlSec] of ttls) {
      const id = BigInt.asUintN(64, BigInt(text));
      if (this.#leases.has(id)) this.#leases.set(id, ttlSec);
    }
  }

  #trackLease(key: Uint8Array, lease: LeaseId): void {
    if (lease === noLease && this.#leaseByKey.size === 0) return;

    const text = toLatin1(key);
    this.#leaseByKey.delete(text);
    if (lease === noLease) return;

    const id = BigInt.asUintN(64, lease);
    if (this.#leaseByKey.size < trackedKeysMax) this.#leaseByKey.set(text, id);
    else this.#untrackedLeases.add(id);
    if (!this.#leases.has(id)) this.#leases.set(id, 0);
  }

  /** Writes the other buckets, the first pages and the checksum. */
  async finish(): Promise<void> {
    const { file, signal, onTransfer } = this.#transfer;
    for (const { name, rows } of this.#snapshot.buckets()) {
      const bucket = name.toString("latin1");
      if (bucket === "key") continue;
      const all = bucket === "lease" ? this.#mergeLeases(rows) : rows;
      await this.#copy(all, this.#database.bucket(bucket));
    }

    const head = Buffer.concat(headPages(this.#database.finish()));
    await this.#writePages();
    await this.#writeAt(0, Buffer.concat([head], headBytes));

    const checksum = await new SnapshotFile(file.fd).sha256(this.#writtenBytes, (done, total) => {
      signal?.throwIfAborted();
      onTransfer("computing the checksum", done, total);
    });
    await this.#writeAt(this.#writtenBytes, checksum);
  }

  /** A lease without keys is not added. It has usually ended, and a queue leaves one per job. */
  *#mergeLeases(rows: Iterable<BoltEntry>): Generator<BoltEntry, void> {
    const used = new Set(this.#leaseByKey.values()).union(this.#untrackedLeases);
    const added = BigUint64Array.from(used).sort();
    let at = 0;
    for (const row of rows) {
      const id = row.key.readBigUInt64BE();
      for (; (added[at] ?? id) < id; at++) yield this.#addedRow(added[at] ?? id);
      if (added[at] === id) at++;

      // A client may have granted the same ID again, with another TTL.
      const lease = decodeEtcdLease(row.value, this.#snapshot);
      const ttlSec = this.#leases.get(id) ?? 0;
      yield ttlSec === 0 || ttlSec === lease.ttlSec ? this.#leaseRow(lease) : this.#addedRow(id);
    }
    for (const id of added.subarray(at)) yield this.#addedRow(id);
  }

  #addedRow(id: bigint): BoltEntry {
    const ttlSec = this.#leases.get(id) ?? 0;
    if (ttlSec === 0) this.unknownLeaseCount++;

    return this.#leaseRow({
      id: LeaseId(BigInt.asIntN(64, id)),
      ttlSec: ttlSec || unknownLeaseTtlSec,
      remainingSec: 0,
    });
  }

  #leaseRow(lease: EtcdLease): BoltEntry {
    const key = Buffer.alloc(8);
    key.writeBigInt64BE(lease.id);
    return { key, value: Buffer.from(encodeEtcdLease(this.#writer, lease)) };
  }

  async #copy(rows: Iterable<BoltEntry>, bucket: BucketWriter): Promise<void> {
    const total = this.#snapshot.bytes;
    for (const { key, value } of rows) {
      bucket.add(key, value);
      if (this.#pendingBytes < chunkBytes) continue;
      await this.#writePages();
      if (this.#writtenBytes < total) {
        this.#transfer.onTransfer("copying keys", this.#writtenBytes, total);
      }
    }
  }

  #addPages(bytes: Buffer, fillBytes: number): void {
    const pages = Buffer.allocUnsafe(bytes.length + fillBytes);
    pages.fill(0, bytes.copy(pages));
    this.#pages.push(pages);
    this.#pendingBytes += pages.length;
  }

  async #writePages(): Promise<void> {
    this.#transfer.signal?.throwIfAborted();
    const bytes = Buffer.concat(this.#pages);
    this.#pages = [];
    this.#pendingBytes = 0;
    await this.#writeAt(this.#writtenBytes, bytes);
    this.#writtenBytes += bytes.length;
  }

  /** The file's own position is not used, because an earlier attempt may have moved it. */
  async #writeAt(position: number, bytes: Buffer): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      const written = await this.#transfer.file.write(bytes, at, bytes.length - at, position + at);
      at += written.bytesWritten;
    }
  }
}
