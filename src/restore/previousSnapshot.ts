// Protects a file that a new snapshot is about to replace. A scheduled `snapshot save` of an
// emptied or wrong cluster would otherwise overwrite the only copy of the data.
import { existsSync } from "node:fs";
import { rename } from "node:fs/promises";
import { fixedBump } from "../state/apply/restoredState.ts";
import { EtcdDatabase } from "../state/etcdFormat/etcdDatabase.ts";
import { BoltFileError } from "../storage/bolt/fileReader.ts";
import { SnapshotFile } from "./snapshotFile.ts";

export interface KeptFile {
  readonly path: string;
  readonly reason: string;
}

/**
 * Renames the file at `path`, unless it is empty or `nextPath` is a later snapshot of the same
 * history.
 *
 * @throws a system error if a file cannot be read or renamed.
 */
export async function keepIfNotSuperseded(
  path: string,
  nextPath: string,
): Promise<KeptFile | undefined> {
  const reason = reasonToKeep(path, nextPath);
  if (reason === undefined) return undefined;

  let kept = `${path}.previous`;
  for (let n = 2; existsSync(kept); n++) kept = `${path}.previous.${n}`;
  await rename(path, kept);
  return { path: kept, reason };
}

function reasonToKeep(path: string, nextPath: string): string | undefined {
  let isOpen = false;
  try {
    using previous = new SnapshotFile(path);
    isOpen = true;
    using next = new SnapshotFile(nextPath);
    if (previous.length === 0) return undefined;
    return findDivergence(new EtcdDatabase(previous), new EtcdDatabase(next));
  } catch (error) {
    if (error instanceof BoltFileError || !isOpen) return `${path} was not a readable snapshot`;
    throw error;
  }
}

/** Snapshot files have no history ID, so their contents are compared. */
function findDivergence(previous: EtcdDatabase, next: EtcdDatabase): string | undefined {
  if (next.revision < previous.revision) {
    return `the revision went back from ${previous.revision} to ${next.revision}`;
  }
  if (next.revision - previous.revision >= fixedBump) return "the cluster was restored in between";

  const last = previous.lastChange();
  if (last === undefined) return undefined;
  if (last.revision <= next.meta.compacted) {
    const ids = new Set(readMemberIds(previous));
    const isRelated = readMemberIds(next).some((id) => ids.has(id));
    return isRelated ? undefined : "the cluster has none of the previous members";
  }

  for (const { key, value, revision } of next.changes({ descending: true })) {
    if (key.equals(last.key) && value.equals(last.value)) return undefined;
    if (revision < last.revision) break;
  }
  return `the cluster has another history at revision ${last.revision}`;
}

const readMemberIds = (database: EtcdDatabase): readonly string[] =>
  [...database.rows("members")].map(({ key }) => key.toString("latin1"));
