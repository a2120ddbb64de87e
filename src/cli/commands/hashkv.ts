// The command hashkv: etcd's hash of the keys in a file, to compare it with other files and with
// the responses of an etcd. It leaves out what a compaction removes, whether that has happened yet
// or not.

import { Failure, onlyArgument } from "../../admin/failure.ts";
import { crc32c } from "../../base/crc.ts";
import { rowKeyText } from "../../protocol/proto/row.ts";
import type { EtcdChange, EtcdDatabase } from "../../state/etcdFormat/etcdDatabase.ts";
import { command } from "../command.ts";
import { fieldLine } from "../output/fieldLines.ts";
import { withDatabase } from "./snapshot.ts";

const flags = {
  rev: { kind: "integer", help: "hash the history up to this revision (0: the latest)" },
} as const;

export const hashkv = command(flags, async ({ words, flags: { rev }, print }) => {
  const path = onlyArgument(words, "hashkv requires exactly one argument");
  const { hash, revision, compacted } = await withDatabase(path, (database) =>
    computeHash(database, rev),
  );

  await print({
    simple: () => [`${hash}, ${revision}, ${compacted}`],
    table: () => ({
      head: ["hash", "hash revision", "compact revision"],
      rows: [[`${hash}`, `${revision}`, `${compacted}`]],
    }),
    fields: () => [
      fieldLine("Hash", hash),
      fieldLine("Hash revision", revision),
      fieldLine("Compact revision", compacted),
    ],
    json: () => ({ hash, hashRevision: revision, compactRevision: compacted }),
  });
});

interface KeysHash {
  readonly hash: number;
  readonly revision: number;
  /** -1 if the store was never compacted. */
  readonly compacted: number;
}

/**
 * As in etcd, a row that a compaction has reached only counts while it is the present value of its
 * key, unless no key has one.
 *
 * @throws {Failure} for a compacted or future revision.
 */
function computeHash(database: EtcdDatabase, wanted: number): KeysHash {
  const { compacted, sweptRevision } = database.meta;
  if (wanted > 0 && wanted < compacted) {
    throw new Failure("mvcc: required revision has been compacted");
  }

  const upTo = wanted > 0 ? wanted : Number.POSITIVE_INFINITY;
  const present = compacted > 0 ? valuesAt(database, upTo) : new Set<string>();
  const swept = sweptRevision === compacted ? undefined : valuesAt(database, compacted);
  const isHashed = ({ key, revision: main, isDeletion }: EtcdChange): boolean => {
    if (main > compacted) return true;
    if (main === compacted && isDeletion) return false;
    const revision = key.toString("latin1");
    if (swept?.has(revision) === false) return false;
    return present.size === 0 || present.has(revision);
  };

  const name = Buffer.from("key");
  let hash = crc32c(name);
  const last = database.revision;
  for (const change of database.changes()) {
    const { key, value, revision } = change;
    if (revision > upTo || !isHashed(change)) continue;
    hash = crc32c(key, 0, key.length, hash);
    hash = crc32c(value, 0, value.length, hash);
  }

  if (wanted > last) throw new Failure("mvcc: required revision is a future revision");
  return { hash, revision: wanted > 0 ? wanted : last, compacted };
}

/** The rows with the value that each key had at a revision. */
function valuesAt(database: EtcdDatabase, upTo: number): ReadonlySet<string> {
  const last = new Map<string, string>();
  for (const { key, value, revision, isDeletion } of database.changes()) {
    if (revision > upTo) break;
    if (value.length === 0) continue;
    if (isDeletion) last.delete(rowKeyText(value));
    else last.set(rowKeyText(value), key.toString("latin1"));
  }
  return new Set(last.values());
}
