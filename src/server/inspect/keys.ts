// Lists, searches and histories of keys. They walk only the intervals that the user may read, so
// that no name, count or cursor reveals other keys.
import { asBuffer, emptyBytes, fromLatin1 } from "../../base/bytes.ts";
import { clip, laterKey, withPrefix } from "../../base/collections/intervals.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import type {
  KeyEntry,
  KeyRevision,
  RequestOf,
  ResponseOf,
} from "../../protocol/inspect/protocol.ts";
import { rowValue } from "../../protocol/proto/row.ts";
import type { KeyVersion } from "../../state/mvcc/index/keyHistory.ts";
import type { KeyBounds } from "../../state/mvcc/index/sortedKeys.ts";
import type { QueryContext } from "./view.ts";

/** The keys and folders directly below a prefix. The keys within a folder are skipped, not read. */
export function listKeys(context: QueryContext, request: RequestOf<"List">): ResponseOf<"List"> {
  const { prefix, withDeleted } = request;
  const { to } = withPrefix(prefix);
  const items: KeyEntry[] = [];

  let from: string | undefined = laterKey(request.from, prefix);
  while (from !== undefined) {
    let folder: string | undefined;
    const next = walk(context, { from, to }, (key, version) => {
      folder = findFolder(key, request);
      if (folder !== undefined) return false;
      if (version !== undefined || withDeleted) items.push(createEntry(context, key, version));
      return true;
    });
    if (folder === undefined) return { items, next: next && (findFolder(next, request) ?? next) };

    const count = countKeys(context, withPrefix(folder), withDeleted);
    if (count > 0) items.push({ kind: "folder", key: folder, count });
    context.budget.onItem(folder.length);
    from = withPrefix(folder).to;
  }
  return { items, next: undefined };
}

/** The keys whose name, or value, contains a text. */
export function searchKeys(
  context: QueryContext,
  request: RequestOf<"Search">,
): ResponseOf<"Search"> {
  const { text, otherTexts = [], inValues, from, withDeleted } = request;
  const isInName = (key: string): boolean => {
    if (otherTexts.length > 0) context.budget.onStep(key.length * otherTexts.length);
    return key.includes(text) || otherTexts.some((other) => key.includes(other));
  };

  const bytes = fromLatin1(text);
  const isInValue = (version: KeyVersion): boolean => {
    const value = rowValue(context.applier.store.read.rowOf(version));
    context.budget.onStep(value.length);
    return asBuffer(value).indexOf(bytes) >= 0;
  };

  const items: KeyEntry[] = [];
  const to = request.isSingleKey ? `${from}\0` : undefined;
  const next = walk(context, { from, to }, (key, version) => {
    const matches =
      version === undefined
        ? withDeleted && isInName(key)
        : isInName(key) || (inValues && isInValue(version));
    if (matches) items.push(createEntry(context, key, version));
    return true;
  });
  return { items, next };
}

/** The puts and deletions of a key, over all of its generations, since the last compaction. */
export function listKeyHistory(
  context: QueryContext,
  { key, from }: RequestOf<"History">,
): ResponseOf<"History"> {
  const rejection = context.access.read({ key: fromLatin1(key), rangeEnd: emptyBytes });
  if (rejection !== undefined) throw rejection;

  const { store, revisionTimes } = context.applier;
  const items: KeyRevision[] = [];
  for (let at = from || store.revision; at >= store.compactedRevision;) {
    const change = store.read.lastChange(key, at);
    if (change === undefined) break;
    if (context.budget.isSpent) return { items, next: at };

    const readAt = Math.max(change.revision, store.compactedRevision);
    items.push({ ...change, readAt, timeMs: revisionTimes.timeOf(change.revision) });
    context.budget.onItem(0);
    at = change.revision - 1;
  }
  return { items, next: undefined };
}

/**
 * Visits the readable keys within `bounds`, deleted ones too, until `visit` returns false.
 * @returns the first key that was not visited, if the budget ended the walk.
 */
function walk(
  { applier, access, budget }: QueryContext,
  bounds: Interval,
  visit: (key: string, version: KeyVersion | undefined) => boolean,
): string | undefined {
  let next: string | undefined;
  let continues = true;
  for (const interval of clip(access.readable(), bounds)) {
    applier.store.read.visitKeys(toKeyBounds(interval), (key, version) => {
      if (budget.isSpent) next = key;
      budget.onStep(key.length);
      continues = next === undefined && visit(key, version);
      return continues;
    });
    if (!continues) break;
  }
  return next;
}

/** The folder directly below the prefix that holds a key, if there is one. */
function findFolder(key: string, { prefix, separator }: RequestOf<"List">): string | undefined {
  const at = separator === "" ? -1 : key.indexOf(separator, prefix.length);
  return at < 0 ? undefined : key.slice(0, at + separator.length);
}

function countKeys(
  { applier, access }: QueryContext,
  bounds: Interval,
  withDeleted: boolean,
): number {
  let count = 0;
  for (const interval of clip(access.readable(), bounds)) {
    const { all, dead } = applier.store.read.countDead(toKeyBounds(interval));
    count += withDeleted ? all : all - dead;
  }
  return count;
}

function createEntry(
  { budget }: QueryContext,
  key: string,
  version: KeyVersion | undefined,
): KeyEntry {
  budget.onItem(key.length);
  return { kind: version === undefined ? "deleted" : "key", key };
}

function toKeyBounds({ from, to }: Interval): KeyBounds {
  return { from: fromLatin1(from), to: to === undefined ? undefined : fromLatin1(to) };
}
