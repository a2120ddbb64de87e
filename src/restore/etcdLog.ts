// The entries in the Raft log of an etcd that its database lacks. etcd acknowledges a write when it is in
// the log, and writes its database up to 100 ms later.
//
// All of them count, also those behind the commit index: etcd does not sync that index, so the last
// acknowledged writes are behind it. A member that is elected would commit the same entries.
//
//   <sequence>-<first index>.wal    in hexadecimal; see etcdRecords.ts
//   entry:     type 1, term 2, index 3, data 4
//   state:     term 1, vote 2, commit 3
//   snapshot:  index 1, term 2
import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { emptyBytes } from "../base/bytes.ts";
import { Reader } from "../protocol/proto/reader.ts";
import { EtcdRecordType, etcdRecords } from "./etcdRecords.ts";
import { SnapshotFileError } from "./snapshotFile.ts";

const fileName = /^[0-9a-f]{16}-([0-9a-f]{16})\.wal$/;
const normalEntry = 0;

/** Where the request of an entry is. Its bytes are not kept, since they may be gigabytes in all. */
interface Place {
  readonly term: number;
  readonly file: string;
  readonly at: number;
  /** 0 for a change of members, and for the first entry of a leader. */
  readonly length: number;
}

export class EtcdLog {
  readonly #applied: number;
  #entryLocations: Place[] = [];
  #committed = 0;

  /**
   * @param applied index of the last entry that the database contains.
   * @throws {SnapshotFileError} if the log is damaged or does not continue the database.
   */
  constructor(folder: string, applied: number) {
    this.#applied = applied;
    const names = readdirSync(folder)
      .filter((name) => fileName.test(name))
      .sort();
    const first = names.findLastIndex((name) => firstIndexOf(name) <= applied + 1);
    if (first < 0) throw this.#gap();
    for (const name of names.slice(first)) {
      this.#read(path.join(folder, name), name === names.at(-1));
    }
    if (this.#committed > applied + this.count) throw this.#gap();
  }

  get count(): number {
    return this.#entryLocations.length;
  }

  /** Each is an etcdserverpb.InternalRaftRequest. */
  *requests(): Generator<Uint8Array, void> {
    let open = { file: "", bytes: emptyBytes };
    for (const { file, at, length } of this.#entryLocations) {
      if (length === 0) continue;
      if (file !== open.file) open = { file, bytes: readFileSync(file) };
      yield open.bytes.subarray(at, at + length);
    }
  }

  #read(file: string, isLast: boolean): void {
    const bytes = readFileSync(file);
    for (const record of etcdRecords(bytes, { name: path.basename(file), isLast })) {
      const { numbers, data } = fieldsOf(record.data);
      if (record.type === EtcdRecordType.entry) {
        const [type, term, index] = numbers;
        const length = type === normalEntry ? data.length : 0;
        this.#add(index, { term, file, at: data.byteOffset - bytes.byteOffset, length });
      } else if (record.type === EtcdRecordType.state) {
        this.#committed = numbers[2];
      } else if (record.type === EtcdRecordType.snapshot) {
        const [index, term] = numbers;
        // A snapshot from a later leader has replaced these entries.
        if (index <= this.#applied && term > (this.#entryLocations[0]?.term ?? term))
          this.#entryLocations = [];
      }
    }
  }

  /** An entry replaces those from its index on. */
  #add(index: number, place: Place): void {
    const before = index - this.#applied - 1;
    if (before > this.count) throw this.#gap();
    this.#entryLocations.length = Math.max(0, before);
    if (before >= 0) this.#entryLocations.push(place);
  }

  #gap(): SnapshotFileError {
    const index = this.#applied + this.count + 1;
    return new SnapshotFileError(
      `entry ${index} is neither in its database nor in its log: use the directory of another member, or a snapshot`,
    );
  }
}

const firstIndexOf = (name: string): number => Number.parseInt(fileName.exec(name)?.[1] ?? "", 16);

interface RecordFields {
  /** Fields 1 to 3. */
  readonly numbers: readonly [number, number, number];
  /** Field 4. */
  readonly data: Uint8Array;
}

export function fieldsOf(message: Uint8Array): RecordFields {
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
