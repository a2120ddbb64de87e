// Counts the stored bytes of a snapshot by prefix. Its rows are in the order of revisions, so the
// counts of every key are kept until the end: about 80 bytes plus the key, outside the heap.
import { equalBytes, fromLatin1, spanOf } from "../../base/bytes.ts";
import type { UsageReport, UsageRequest } from "../../protocol/usage/report.ts";
import { emptyKeyCounts, UsageSummary } from "../../protocol/usage/summary.ts";
import type { SnapshotKeys } from "../../restore/snapshotKeys.ts";
import { KeyTable } from "../../state/mvcc/index/keyTable.ts";
import { sortByKey } from "../../state/mvcc/index/sortByKey.ts";

/** The offsets of the numbers that are kept for each key. */
const Field = { liveBytes: 0, historyBytes: 1, revisions: 2 } as const;
const fieldCount = 3;

/** As a member does, it leaves out compacted rows that were not deleted yet. */
export function snapshotUsage(snapshot: SnapshotKeys, request: UsageRequest): UsageReport {
  const prefix = fromLatin1(request.prefix);
  const compacted = snapshot.compactedRevision();
  const [low = 0, high = 0] = crypto.getRandomValues(new Uint32Array(2));
  const table = new KeyTable({ low, high });
  let numbers = new Float64Array(fieldCount << 10);
  let lastRevision = Math.max(1, compacted);
  const numberOf = (slot: number, field: number): number => numbers[fieldCount * slot + field] ?? 0;

  for (const { keyValue, isDeletion, revision } of snapshot.changes()) {
    const { key, value, version } = keyValue;
    lastRevision = Math.max(lastRevision, revision);
    if (!equalBytes(key.subarray(0, prefix.length), prefix)) continue;

    const slot = table.findOrAdd(spanOf(key));
    if (fieldCount * slot >= numbers.length) {
      const larger = new Float64Array(2 * numbers.length);
      larger.set(numbers);
      numbers = larger;
    }

    const at = fieldCount * slot;
    if (revision <= compacted) {
      numbers[at + Field.historyBytes] = 0;
      numbers[at + Field.revisions] = isDeletion ? 0 : 1;
    } else {
      const replacedBytes = numberOf(slot, Field.liveBytes) + (isDeletion ? key.length : 0);
      numbers[at + Field.historyBytes] = numberOf(slot, Field.historyBytes) + replacedBytes;
      numbers[at + Field.revisions] = numberOf(slot, Field.revisions) + 1;
    }
    numbers[at + Field.liveBytes] = isDeletion ? 0 : key.length + value.length;
    table.setVersion(slot, isDeletion ? 0 : version);
  }

  const slots = table.slots();
  sortByKey(table, slots);
  const summary = new UsageSummary(request);
  for (const slot of slots) {
    const counts = emptyKeyCounts(table.span(slot));
    counts.liveBytes = numberOf(slot, Field.liveBytes);
    counts.historyBytes = numberOf(slot, Field.historyBytes);
    counts.revisions = numberOf(slot, Field.revisions);
    counts.version = table.version(slot);
    summary.add(counts);
  }
  return { revision: lastRevision, ...summary.finish(), hasHistory: true, isPartial: false };
}
