// A model of the etcd cluster to be converted: a running majority appends each put to its logs.

import { LogIndex, MemberId, noMember, Term } from "../../../src/base/brand.ts";
import { majorityOf } from "../../../src/raft/quorum.ts";
import { type Entry, EntryKind } from "../../../src/raft/types.ts";
import { BatchBuilder, CommandKind } from "../../../src/state/apply/command.ts";
import { convertedState, restoredRow } from "../../../src/state/apply/restoredState.ts";
import { allHosts } from "./operator.ts";
import { fillDirectory, logStart } from "./restoredDirectory.ts";
import type { DataDirectory } from "./simulatedHost.ts";

const etcdTerm = Term(2);
const convertedTerm = Term(1_000_002);

export class SimulatedEtcd {
  /** The keys in the log of each directory that is not converted yet. */
  readonly #logs = new Map<DataDirectory, readonly string[]>();
  readonly #running = new Set<DataDirectory>();

  /** The keys that a linearizable read returns; undefined without a quorum. */
  get keys(): readonly string[] | undefined {
    if (this.#running.size < majorityOf(allHosts.length)) return undefined;
    const logs = [...this.#running].map((directory) => this.#logs.get(directory) ?? []);
    return logs.reduce((a, b) => (b.length > a.length ? b : a));
  }

  create(directory: DataDirectory): void {
    this.#logs.set(directory, []);
  }

  owns(directory: DataDirectory): boolean {
    return this.#logs.has(directory);
  }

  runs(directory: DataDirectory | undefined): boolean {
    return directory !== undefined && this.#running.has(directory);
  }

  start(directory: DataDirectory): void {
    this.#running.add(directory);
    this.append([]);
  }

  stop(directory: DataDirectory): void {
    this.#running.delete(directory);
  }

  /** @returns whether the keys were acknowledged. */
  append(added: readonly string[]): boolean {
    const { keys } = this;
    if (keys === undefined) return false;
    for (const directory of this.#running) this.#logs.set(directory, [...keys, ...added]);
    return true;
  }

  /**
   * Fills the log and the store as restore/convertEtcd.ts does. The last entry stays uncommitted.
   * @param encodeKeyPut encodes the request that puts a key.
   */
  convert(directory: DataDirectory, encodeKeyPut: (key: string) => Uint8Array): void {
    const entries = (this.#logs.get(directory) ?? []).map((key, at): Entry => {
      const index = LogIndex(logStart.index + 1 + at);
      const batch = new BatchBuilder();
      batch.add(CommandKind.put, encodeKeyPut(key));
      const data = batch.finish({ member: MemberId(1n), incarnation: 1, sequence: index });
      return { kind: EntryKind.normal, term: etcdTerm, index, data };
    });
    this.#logs.delete(directory);

    const commit = LogIndex(logStart.index + Math.max(0, entries.length - 1));
    const hardState = { term: convertedTerm, vote: noMember, commit };
    fillDirectory(directory, { rows: [restoredRow(convertedState)], entries, hardState });
  }
}
