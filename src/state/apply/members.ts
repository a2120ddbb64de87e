// The replicated table of members: names, addresses and removed members. Raft decides which ones
// are voters or learners. The applied memberships are stored together with the table, in the same
// batch as the applied index, so that all of them agree after a crash.
//
//   Table.members   id u64 BE → | 1 | attributes (memberRecord.ts) |
//                            or | 2 | index of the entry that removed it, u48 BE |
//   Table.meta      "change/" | member u64 BE → its last change that was applied (origins.ts)
import { assert } from "../../base/assert.ts";
import { LogIndex, MemberId } from "../../base/brand.ts";
import { asBuffer } from "../../base/bytes.ts";
import type { Configuration, Membership } from "../../raft/types.ts";
import { type Engine, type EngineRow, Table } from "../../storage/engine.ts";
import type { BatchOrigin } from "./command.ts";
import {
  configurationsKey,
  decodeConfigurations,
  encodeConfigurations,
} from "./configurationRecord.ts";
import {
  type ChangeContext,
  decodeAttributes,
  encodeAttributes,
  type MemberAttributes,
} from "./memberRecord.ts";
import { Origins } from "./origins.ts";

/** Number of past memberships to keep, for compacting the log below the applied index. */
export const configurationsMax = 16;

/**
 * Number of removed ids to remember; the latest ones stay. A member that was removed earlier is
 * rejected all the same, as an unknown one, and new ids are random 64-bit numbers.
 */
export const removedIdsMax = 1_024;

/**
 * Adds a row to the store's next batch, or its deletion if there is no value. Takes ownership of
 * the arrays.
 */
export type StageRow = (table: Table, key: Uint8Array, value: Uint8Array | undefined) => void;

const Row = { member: 1, removed: 2 } as const;

export class Members {
  readonly #members = new Map<MemberId, MemberAttributes>();
  /** Index of the entry that removed each member; oldest first. */
  #removed = new Map<MemberId, LogIndex>();
  readonly #changes: Origins;
  #configurations: readonly Configuration[];

  private constructor(changes: Origins, configurations: readonly Configuration[]) {
    this.#changes = changes;
    this.#configurations = configurations;
  }

  static load(engine: Engine): Members {
    const row = engine.get(Table.meta, configurationsKey);
    const changes = Origins.load(engine, "change");
    const members = new Members(changes, row === undefined ? [] : decodeConfigurations(row));

    engine.scan({ table: Table.members, from: Buffer.of(0) }, (key, value) => {
      members.#restore(MemberId(asBuffer(key).readBigUInt64BE(0)), value);
      return true;
    });
    members.#removed = new Map([...members.#removed].sort(([, a], [, b]) => a - b));
    return members;
  }

  /** Whether the entry with the cluster's initial members has been applied. */
  get known(): boolean {
    return this.#configurations.length > 0;
  }

  /** Applied memberships, in ascending order of their entries; the last one is in force. */
  get configurations(): readonly Configuration[] {
    return this.#configurations;
  }

  get(id: MemberId): MemberAttributes | undefined {
    return this.#members.get(id);
  }

  /** The number of current members. */
  get count(): number {
    return this.#members.size;
  }

  /** Returns the current members, in no particular order. */
  all(): readonly MemberAttributes[] {
    return [...this.#members.values()];
  }

  /**
   * Whether a member was removed, so that its id must not be used again; only the last
   * `removedIdsMax` are known.
   */
  isRemoved(id: MemberId): boolean {
    return this.#removed.has(id);
  }

  /** The last `removedIdsMax` removed ids, oldest first. */
  removedIds(): readonly MemberId[] {
    return [...this.#removed.keys()];
  }

  /** The last applied change that this member requested. */
  lastChange(member: MemberId): BatchOrigin | undefined {
    return this.#changes.last(member);
  }

  /** Applies the membership change that raft made with the entry at `index`. */
  apply(
    { index, membership }: { readonly index: LogIndex; readonly membership: Membership },
    { origin, members }: ChangeContext,
    stage: StageRow,
  ): void {
    if (origin !== undefined) this.#changes.advance(origin);
    const configurations = [...this.#configurations, { index, membership }];
    this.#configurations = configurations.slice(-configurationsMax);
    stage(Table.meta, configurationsKey, encodeConfigurations(this.#configurations));

    const ids = new Set([...membership.voters, ...membership.outgoing, ...membership.learners]);
    for (const attributes of members) {
      if (!ids.has(attributes.id)) continue;
      const known = this.#members.get(attributes.id) ?? attributes;
      this.#set({ ...known, peerUrls: attributes.peerUrls }, stage);
    }
    for (const id of ids) this.#ensure(id, stage);
    for (const id of this.#members.keys()) {
      if (!ids.has(id)) this.#remove(id, index, stage);
    }
  }

  /**
   * Stores a member's name and client URLs.
   * @returns false for an unknown member.
   */
  publish({ id, logId, name, clientUrls }: MemberAttributes, stage: StageRow): boolean {
    const before = this.#members.get(id);
    if (before === undefined) return false;
    this.#set({ ...before, logId, name, clientUrls }, stage);
    return true;
  }

  takeChanged(stage: StageRow): void {
    this.#changes.takeChanged((key, value) => stage(Table.meta, key, value));
  }

  #set(member: MemberAttributes, stage: StageRow): void {
    this.#members.set(member.id, member);
    const { key, value } = memberRow(member);
    stage(Table.members, key, value);
  }

  #ensure(id: MemberId, stage: StageRow): void {
    if (this.#members.has(id)) return;
    this.#set({ id, logId: 0, name: "", peerUrls: [], clientUrls: [] }, stage);
  }

  #remove(id: MemberId, index: LogIndex, stage: StageRow): void {
    this.#members.delete(id);
    this.#removed.set(id, index);
    const { key, value } = removedRow(id, index);
    stage(Table.members, key, value);
    this.#changes.forget(id, (key) => stage(Table.meta, key, undefined));

    const [oldest] = this.#removed.keys();
    if (this.#removed.size <= removedIdsMax || oldest === undefined) return;
    this.#removed.delete(oldest);
    stage(Table.members, encodeRowKey(oldest), undefined);
  }

  #restore(id: MemberId, value: Uint8Array): void {
    if (value[0] === Row.removed) {
      this.#removed.set(id, LogIndex(asBuffer(value).readUIntBE(1, 6)));
      return;
    }
    this.#members.set(id, decodeCurrentMember(value));
  }
}

/** Encodes the row of a current member. */
export const memberRow = (member: MemberAttributes): EngineRow => ({
  key: encodeRowKey(member.id),
  value: Buffer.concat([Buffer.of(Row.member), encodeAttributes(member)]),
});

export function removedRow(id: MemberId, index: LogIndex): EngineRow {
  const value = Buffer.alloc(7);
  value[0] = Row.removed;
  value.writeUIntBE(index, 1, 6);
  return { key: encodeRowKey(id), value };
}

/**
 * Decodes a row of Table.members; undefined for a removed member.
 * @throws {AssertionFailure} for an unknown format.
 */
export function decodeMemberRow(value: Uint8Array): MemberAttributes | undefined {
  return value[0] === Row.removed ? undefined : decodeCurrentMember(value);
}

function decodeCurrentMember(value: Uint8Array): MemberAttributes {
  const member = value[0] === Row.member ? decodeAttributes(value.subarray(1)) : undefined;
  assert(member !== undefined, `unknown format ${value[0]} of a member`);
  return member;
}

function encodeRowKey(id: MemberId): Uint8Array {
  const key = Buffer.alloc(8);
  key.writeBigUInt64BE(id);
  return key;
}
