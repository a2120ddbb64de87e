// The entries in the Raft log of an etcd. etcd acknowledges a write when it is in the log, and
// writes its database up to 100 ms later. It does not sync its commit index, so the last
// acknowledged writes may lie beyond that index.
//
//   <sequence>-<first index>.wal    in hexadecimal; see etcdRecords.ts
//   entry:     type 1, term 2, index 3, data 4
//   state:     term 1, vote 2, commit 3
//   snapshot:  index 1, term 2
import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { copyBytes, emptyBytes } from "../base/bytes.ts";
import { Reader } from "../protocol/proto/reader.ts";
import { EtcdRecordType, etcdRecords, integersIn } from "./etcdRecords.ts";
import { SnapshotFileError } from "./snapshotFile.ts";

const fileName = /^[0-9a-f]{16}-([0-9a-f]{16})\.wal$/;
const normalEntry = 0;

/** Quorlet's own segments also end in `.wal`, but have only one number. */
export const isEtcdLogName = (name: string): boolean => fileName.test(name);

export interface EtcdEntry {
  readonly index: number;
  readonly term: number;
  /**
   * An etcdserverpb.InternalRaftRequest, or empty for a member change or a leader's first entry.
   */
  readonly request: Uint8Array;
  /** A raftpb.ConfChange. */
  readonly memberChange?: Uint8Array | undefined;
}

/** Where the request of an entry is. Its bytes are not kept, since they may be gigabytes in all. */
interface Place {
  readonly term: number;
  readonly file: string;
  readonly at: number;
  readonly length: number;
  readonly memberChange: Uint8Array | undefined;
}

export class EtcdLog {
  /** The metadata record, with the member ID in field 1 and the cluster ID in field 2. */
  metadata = emptyBytes;
  /** The term in the last state record. */
  term = 0;
  /** The commit index in the last state record. */
  committed = 0;

  readonly #after: number;
  readonly #remedy: string;
  #places: Place[] = [];
  #lastEntryTerm = 0;
  #lastTermWithoutType: number | undefined;

  /**
   * @param after index of the last entry that is not needed.
   * @param remedy what to do if entries are missing.
   * @throws {SnapshotFileError} if the log is damaged or does not continue at that index.
   */
  constructor(
    folder: string,
    after: number,
    remedy = "use the directory of another member, or a snapshot",
  ) {
    this.#after = after;
    this.#remedy = remedy;

    const names = readdirSync(folder)
      .filter((name) => fileName.test(name))
      .sort();
    const first = names.findLastIndex((name) => parseFirstIndex(name) <= after + 1);
    if (first < 0) throw this.#missingEntryError();

    for (const name of names.slice(first)) {
      this.#read(path.join(folder, name), name === names.at(-1));
    }
    this.require(this.committed);
  }

  get lastIndex(): number {
    return this.#after + this.#places.length;
  }

  /**
   * Whether this member and the leader of its last entry ran etcd 3.7 or later. Those releases omit
   * the type of a normal entry, whereas earlier ones always encode it.
   */
  get isLedBy37(): boolean {
    return this.#lastTermWithoutType === this.#lastEntryTerm;
  }

  /** @returns undefined unless the entry is among those that were read. */
  termAt(index: number): number | undefined {
    return this.#places[index - this.#after - 1]?.term;
  }

  /** @throws {SnapshotFileError} if the log ends before this index. */
  require(index: number): void {
    if (index > this.lastIndex) throw this.#missingEntryError();
  }

  /** Yields the entries after one index, up to and including another. */
  *entries(after = this.#after, last = this.lastIndex): Generator<EtcdEntry, void> {
    let open = { file: "", bytes: emptyBytes };
    const places = this.#places.slice(after - this.#after, last - this.#after);
    for (const [i, { term, file, at, length, memberChange }] of places.entries()) {
      if (file !== open.file) open = { file, bytes: readFileSync(file) };
      const request = open.bytes.subarray(at, at + length);
      yield { index: after + 1 + i, term, request, memberChange };
    }
  }

  #read(file: string, isLast: boolean): void {
    const bytes = readFileSync(file);
    for (const record of etcdRecords(bytes, { name: path.basename(file), isLast })) {
      if (record.type === EtcdRecordType.metadata) {
        this.metadata = copyBytes(record.data);
        continue;
      }

      const { numbers, data } = decodeRecordFields(record.data);
      if (record.type === EtcdRecordType.entry) {
        const [type, term, index] = numbers;
        const memberChange = type === normalEntry ? undefined : copyBytes(data);
        const at = data.byteOffset - bytes.byteOffset;
        const length = memberChange ? 0 : data.length;
        this.#lastEntryTerm = term;
        if (integersIn(record.data, 1).length === 0) this.#lastTermWithoutType = term;
        this.#add(index, { term, file, at, length, memberChange });
      } else if (record.type === EtcdRecordType.state) {
        const [term, , committed] = numbers;
        this.term = term;
        this.committed = committed;
      } else if (record.type === EtcdRecordType.snapshot) {
        const [index, term] = numbers;
        // A snapshot from a later leader has replaced these entries.
        if (index <= this.#after && term > (this.#places[0]?.term ?? term)) this.#places = [];
      }
    }
  }

  /** An entry replaces those from its index on. */
  #add(index: number, place: Place): void {
    this.require(index - 1);
    this.#places.length = Math.max(0, index - this.#after - 1);
    if (index > this.#after) this.#places.push(place);
  }

  #missingEntryError(): SnapshotFileError {
    return new SnapshotFileError(
      `entry ${this.lastIndex + 1} is neither in its database nor in its log: ${this.#remedy}`,
    );
  }
}

const parseFirstIndex = (name: string): number =>
  Number.parseInt(fileName.exec(name)?.[1] ?? "", 16);

interface RecordFields {
  /** Fields 1 to 3. */
  readonly numbers: readonly [number, number, number];
  /** Field 4. */
  readonly data: Uint8Array;
}

export function decodeRecordFields(message: Uint8Array): RecordFields {
  const reader = new Reader(message);
  const numbers: [number, number, number] = [0, 0, 0];
  let data = emptyBytes;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08 || tag === 0x10 || tag === 0x18) numbers[(tag >>> 3) - 1] = reader.uint64();
    else if (tag === 0x22) data = reader.bytes();
    else reader.skip(tag, 0);
  }
  return { numbers, data };
}
