// A lease in etcd's database (leasepb.Lease): ID 1, TTL 2, remaining time 3, both in seconds.
//
// Quorlet writes the remaining time to field 15, which etcd ignores. Unless its checkpoints are
// enabled, etcd never clears field 3, and every renewal then grants only that time.
import { noLease } from "../../base/brand.ts";
import { Reader } from "../../protocol/proto/reader.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import type { BoltFile } from "../../storage/bolt/fileReader.ts";
import type { GrantedLease } from "../lease/lessor.ts";
import { damaged } from "./etcdDatabase.ts";

export type EtcdLease = Omit<GrantedLease, "changedIndex">;

const Tag = { id: 0x08, ttl: 0x10, etcdRemaining: 0x18, ownRemaining: 0x78 } as const;

export function encodeEtcdLease(writer: Writer, lease: EtcdLease): Uint8Array {
  writer.integer(Tag.ownRemaining, Math.ceil(lease.remainingSec));
  writer.integer(Tag.ttl, lease.ttlSec);
  writer.id(Tag.id, lease.id);
  return writer.finish();
}

/**
 * @param file contains the row. etcd keeps field 15 through all renewals, so it is outdated in a
 * file that etcd has changed.
 * @throws {BoltFileError}
 */
export function decodeEtcdLease(row: Uint8Array, file: Pick<BoltFile, "isModified">): EtcdLease {
  const reader = new Reader(row);
  let id = noLease;
  let ttlSec = 0;
  let remainingSec = 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === Tag.id) id = reader.leaseId();
    else if (tag === Tag.ttl) ttlSec = reader.int64();
    else if (tag === Tag.etcdRemaining) remainingSec = reader.int64();
    else if (tag === Tag.ownRemaining && !file.isModified) remainingSec = reader.int64();
    else reader.skip(tag, 3);
  }

  if (reader.fault !== undefined || id === noLease) throw damaged("invalid lease record");
  return { id, ttlSec, remainingSec };
}
