// Calls for operators, about the cluster and single members.
import { MemberId } from "../base/brand.ts";
import { emptyBytes } from "../base/bytes.ts";
import type { Malformed } from "../protocol/proto/reader.ts";
import { Reader } from "../protocol/proto/reader.ts";
import { Writer } from "../protocol/proto/writer.ts";
import { type ClusterMember, decodeMemberList } from "./clusterResponses.ts";
import type { CallOptions, Channel } from "./connection/channel.ts";
import { messagesOf } from "./messages.ts";
import { integerOf } from "./numbers.ts";
import { parsed } from "./results.ts";
import { ask } from "./unaryCall.ts";

export interface Alarm {
  readonly memberId: bigint;
  readonly kind: "noSpace" | "corrupt";
}

export interface HashResult {
  /** Hash of all keys up to the revision. It is equal on members with the same content. */
  readonly hash: number;
  readonly compactRevision: number;
}

const alarmKinds = { noSpace: 1, corrupt: 2 } as const;
const alarmActions = { get: 0, disarm: 2 } as const;
/** Most unread bytes of a snapshot. */
const snapshotWindowBytes = 4 << 20;

/**
 * Calls about one member (`defragment`, `hash`, `snapshot`) go to the member that answers. To
 * select a member, connect to its address alone.
 */
export class Maintenance {
  readonly #channel: Channel;
  readonly #writer = new Writer();

  /** @internal */
  constructor(channel: Channel) {
    this.#channel = channel;
  }

  /** @returns all members, including the new one. */
  async addMember(
    peerUrls: readonly string[],
    { learner = false, ...options }: { readonly learner?: boolean } & CallOptions = {},
  ): Promise<readonly ClusterMember[]> {
    this.#writer.bool(0x10, learner);
    this.#writer.strings(0x0a, peerUrls);
    return await this.#changeMembers("MemberAdd", options);
  }

  async removeMember(id: bigint, options?: CallOptions): Promise<readonly ClusterMember[]> {
    this.#writer.id(0x08, id);
    return await this.#changeMembers("MemberRemove", options);
  }

  async updateMember(
    id: bigint,
    peerUrls: readonly string[],
    options?: CallOptions,
  ): Promise<readonly ClusterMember[]> {
    this.#writer.strings(0x12, peerUrls);
    this.#writer.id(0x08, id);
    return await this.#changeMembers("MemberUpdate", options);
  }

  /** Makes a learner that has caught up a voter. */
  async promoteMember(id: bigint, options?: CallOptions): Promise<readonly ClusterMember[]> {
    this.#writer.id(0x08, id);
    return await this.#changeMembers("MemberPromote", options);
  }

  /** Transfers the leadership to this member. */
  async moveLeader(id: bigint, options?: CallOptions): Promise<void> {
    this.#writer.id(0x08, id);
    await this.#ask("MoveLeader", this.#writer.finish(), options);
  }

  /** Returns the space freed by compactions to the disk. */
  async defragment(options?: CallOptions): Promise<void> {
    await this.#ask("Defragment", emptyBytes, options);
  }

  async hash(revision = 0, options?: CallOptions): Promise<HashResult> {
    this.#writer.integer(0x08, integerOf("revision", revision));
    const answer = await this.#ask("HashKV", this.#writer.finish(), options);
    const fields = countersOf(answer);
    return { hash: fields.get(2) ?? 0, compactRevision: fields.get(3) ?? 0 };
  }

  alarms(options?: CallOptions): Promise<readonly Alarm[]> {
    return this.#alarm(alarmActions.get, { memberId: 0n, type: 0 }, options);
  }

  /** Ends an alarm. Writes are accepted again if there is free space. */
  async disarm({ memberId, kind }: Alarm, options?: CallOptions): Promise<void> {
    await this.#alarm(alarmActions.disarm, { memberId, type: alarmKinds[kind] }, options);
  }

  /**
   * Yields the parts of a database file, as written by `etcdctl snapshot save`. Write them to a
   * file with `for await`.
   */
  async *snapshot({
    signal,
  }: {
    readonly signal?: AbortSignal;
  } = {}): AsyncGenerator<Uint8Array, void> {
    const path = "/etcdserverpb.Maintenance/Snapshot";
    const options = { windowBytes: snapshotWindowBytes, ...(signal && { signal }) };
    for await (const message of messagesOf(this.#channel, { path, request: emptyBytes, options })) {
      yield blobOf(message);
    }
  }

  async #alarm(
    action: number,
    { memberId, type }: { readonly memberId: bigint; readonly type: number },
    options: CallOptions | undefined,
  ): Promise<readonly Alarm[]> {
    this.#writer.integer(0x18, type);
    this.#writer.id(0x10, memberId);
    this.#writer.integer(0x08, action);
    return parsed(decodeAlarms(await this.#ask("Alarm", this.#writer.finish(), options)));
  }

  async #changeMembers(
    method: string,
    options: CallOptions | undefined,
  ): Promise<readonly ClusterMember[]> {
    const path = `/etcdserverpb.Cluster/${method}`;
    const question = { path, name: method, isWrite: true };
    const answer = await ask(this.#channel, question, this.#writer.finish(), options);
    // The answer contains the new member in a separate field and again in the list.
    return method === "MemberAdd" ? addedMembers(answer) : parsed(decodeMemberList(answer)).members;
  }

  #ask(name: string, message: Uint8Array, options: CallOptions | undefined): Promise<Uint8Array> {
    const question = { path: `/etcdserverpb.Maintenance/${name}`, name, isWrite: true };
    return ask(this.#channel, question, message, options);
  }
}

/** Field 3 is the list, field 2 the new member. */
function addedMembers(answer: Uint8Array): readonly ClusterMember[] {
  const reader = new Reader(answer);
  const writer = new Writer();
  const lists: Uint8Array[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x1a) lists.push(reader.bytes());
    else reader.skip(tag, 0);
  }
  for (const member of lists.toReversed()) writer.bytesPresent(0x12, member);
  return parsed(reader.fault ?? decodeMemberList(writer.finish())).members;
}

function decodeAlarms(answer: Uint8Array): readonly Alarm[] | Malformed {
  const reader = new Reader(answer);
  const alarms: Alarm[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag !== 0x12) {
      reader.skip(tag, 0);
      continue;
    }
    const outer = reader.enter();
    let memberId = 0n;
    let type = 0;
    for (let inner = reader.tag(); inner !== 0; inner = reader.tag()) {
      if (inner === 0x08) memberId = reader.uint64Exact();
      else if (inner === 0x10) type = reader.uint64();
      else reader.skip(inner, 2);
    }
    reader.leave(outer);
    const kind = type === alarmKinds.noSpace ? "noSpace" : "corrupt";
    alarms.push({ memberId: MemberId(memberId), kind });
  }
  return reader.fault ?? alarms;
}

/** The numeric fields of a message, by field number. */
function countersOf(answer: Uint8Array): ReadonlyMap<number, number> {
  const reader = new Reader(answer);
  const counters = new Map<number, number>();
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if ((tag & 7) === 0) counters.set(tag >>> 3, reader.uint64());
    else reader.skip(tag, 0);
  }
  return parsed(reader.fault ?? counters);
}

/** Field 3 of an answer: the next bytes of the file. */
function blobOf(message: Uint8Array): Uint8Array {
  const reader = new Reader(message);
  let blob: Uint8Array = emptyBytes;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x1a) blob = reader.bytes();
    else reader.skip(tag, 0);
  }
  return blob;
}
