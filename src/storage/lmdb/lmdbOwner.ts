// The owner of a store: one row in a separate table, which neither pins nor snapshots include.
import { asBuffer, copyBytes, equalBytes } from "../../base/bytes.ts";
import { Table } from "../engine.ts";
import { EngineFault } from "../engineFault.ts";
import { ownerTableName } from "../tables.ts";
import type { LmdbEnv } from "./lmdbAddon.ts";
import { frameRow, RowPacker, unframeValue } from "./lmdbRows.ts";

export interface StoreOwner {
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

const key = Buffer.from("owner", "latin1");
const ownerBytes = 16;

/**
 * Writes the owner into a store that has none, else compares it.
 *
 * @throws {EngineFault} foreign.
 */
export function checkOwner(env: LmdbEnv, owner: StoreOwner): void {
  const table = env.openTable(ownerTableName);
  const reader = env.read();
  const stored = reader.get(table, key);
  reader.close();

  if (stored === undefined) env.writeNow((put) => put(table, key, frameOwnerRow(owner)));
  else checkOwnerRow(key, unframeValue(Table.meta, key, stored), owner);
}

function frameOwnerRow({ clusterId, memberId }: StoreOwner): Buffer {
  const value = Buffer.alloc(ownerBytes);
  value.writeBigUInt64LE(clusterId);
  value.writeBigUInt64LE(memberId, 8);
  return Buffer.from(frameRow(new RowPacker().pack({ table: Table.meta, key, value })));
}

/**
 * @param row key of a row in the owner's table.
 * @throws {EngineFault} foreign or damaged.
 */
export function checkOwnerRow(
  row: Uint8Array,
  stored: Uint8Array,
  { clusterId, memberId }: StoreOwner,
): void {
  if (!equalBytes(row, key) || stored.length !== ownerBytes) {
    throw new EngineFault({ kind: "damaged", table: Table.meta, key: copyBytes(row) });
  }

  const value = asBuffer(stored);
  const cluster = value.readBigUInt64LE();
  const member = value.readBigUInt64LE(8);
  if (cluster !== clusterId) {
    throw new EngineFault({ kind: "foreignCluster", found: cluster, expected: clusterId });
  }
  if (member !== memberId) {
    throw new EngineFault({ kind: "foreignMember", found: member, expected: memberId });
  }
}
