// Checks whether the writes of a transaction conflict. A key may be put only once, and not both put
// and deleted, unless only one of the two operations can run. As in etcd, one list is checked in
// this order:
//
//   1. its own deletes   2. each nested txn in turn: then ∪ else   3. its own puts
//
// A put conflicts with each put and each delete that was checked before it. So a nested put
// conflicts with a delete in an earlier sibling, but a nested delete after a sibling's put is
// accepted.
import { toLatin1 } from "../../base/bytes.ts";
import { countLeading } from "../../base/collections/binarySearch.ts";
import type { DeleteRangeRequest, RequestOp, TxnRequest } from "../../protocol/proto/kv.ts";

/**
 * The writes in a list of operations. Keys are in latin1, which has the same order as the bytes.
 */
interface Writes {
  readonly puts: Set<string>;
  readonly deletes: readonly Span[];
}

/** Keys in [from, to). Lists of spans are sorted, and their spans neither overlap nor touch. */
interface Span {
  readonly from: string;
  readonly to: string;
}

/** Whether the operations of one branch conflict, including nested ones. */
export function writesCollide(ops: readonly RequestOp[]): boolean {
  return mayCollide(ops) && collectWrites(ops) === undefined;
}

/**
 * A quick check that rules out most transactions: those with at most one write, or only deletes.
 */
function mayCollide(ops: readonly RequestOp[]): boolean {
  let puts = 0;
  let deletes = 0;
  for (const op of ops) {
    if (op.kind === "txn") return true;
    if (op.kind === "put") puts++;
    else if (op.kind === "deleteRange") deletes++;
  }
  return puts > 1 || (puts === 1 && deletes > 0);
}

/** @returns undefined if the writes conflict. */
function collectWrites(ops: readonly RequestOp[]): Writes | undefined {
  const deletes = new Deletes(ownDeletes(ops));
  let puts = new Set<string>();

  for (const op of ops) {
    if (op.kind !== "txn") continue;
    const nested = collectTxnWrites(op.request);
    if (nested === undefined) return undefined;
    for (const key of nested.puts) {
      if (puts.has(key) || deletes.cover(key)) return undefined;
    }
    puts = union(puts, nested.puts);
    deletes.add(nested.deletes);
  }

  for (const op of ops) {
    if (op.kind !== "put") continue;
    const key = toLatin1(op.request.key);
    if (puts.has(key) || deletes.cover(key)) return undefined;
    puts.add(key);
  }

  return { puts, deletes: deletes.all() };
}

/**
 * The spans of deletes, which grow with each nested transaction. Lists of similar length are
 * merged, so each span is merged only a few times, however many transactions there are.
 */
class Deletes {
  /** Each list is more than twice as long as the next. */
  readonly #lists: (readonly Span[])[] = [];

  constructor(first: readonly Span[]) {
    this.add(first);
  }

  add(spans: readonly Span[]): void {
    if (spans.length === 0) return;

    let list = spans;
    for (let last = this.#lists.at(-1); last !== undefined; last = this.#lists.at(-1)) {
      if (last.length > 2 * list.length) break;
      list = mergeSpans(last, list);
      this.#lists.pop();
    }
    this.#lists.push(list);
  }

  cover(key: string): boolean {
    return this.#lists.some((list) => covers(list, key));
  }

  all(): readonly Span[] {
    return this.#lists.reduceRight<readonly Span[]>((all, list) => mergeSpans(list, all), []);
  }
}

/**
 * The writes of both branches. They cannot conflict with each other, since only one branch runs.
 */
function collectTxnWrites(request: TxnRequest): Writes | undefined {
  const success = collectWrites(request.success);
  if (success === undefined) return undefined;
  const failure = collectWrites(request.failure);
  if (failure === undefined) return undefined;

  return {
    puts: union(success.puts, failure.puts),
    deletes: mergeSpans(success.deletes, failure.deletes),
  };
}

function ownDeletes(ops: readonly RequestOp[]): readonly Span[] {
  const spans: Span[] = [];
  for (const op of ops) {
    if (op.kind === "deleteRange") spans.push(toSpan(op.request));
  }
  spans.sort(byStart);
  return joinSpans(spans);
}

function byStart(a: Span, b: Span): number {
  if (a.from === b.from) return 0;
  return a.from < b.from ? -1 : 1;
}

/**
 * Converts a delete to a span. etcd compares the range end `\0`, which means "no end", as a normal
 * key before all others. Such a delete therefore conflicts with nothing, like one whose end is not
 * after its key.
 */
function toSpan(request: DeleteRangeRequest): Span {
  const from = toLatin1(request.key);
  return { from, to: request.rangeEnd.length === 0 ? `${from}\0` : toLatin1(request.rangeEnd) };
}

/**
 * Removes empty spans and joins those that touch.
 * @param spans sorted by `from`.
 */
function joinSpans(spans: readonly Span[]): readonly Span[] {
  const result: Span[] = [];
  for (const span of spans) {
    const last = result.at(-1);
    const isEmpty = span.from >= span.to;
    const isCovered = last !== undefined && span.to <= last.to;
    if (isEmpty || isCovered) continue;

    if (last === undefined || span.from > last.to) result.push(span);
    else result[result.length - 1] = { from: last.from, to: span.to };
  }
  return result;
}

function mergeSpans(a: readonly Span[], b: readonly Span[]): readonly Span[] {
  if (a.length === 0) return b;
  if (b.length === 0) return a;

  const both: Span[] = [];
  let i = 0;
  let j = 0;
  while (true) {
    const left = a[i];
    const right = b[j];
    if (left !== undefined && (right === undefined || left.from <= right.from)) {
      both.push(left);
      i++;
    } else if (right !== undefined) {
      both.push(right);
      j++;
    } else {
      return joinSpans(both);
    }
  }
}

function covers(spans: readonly Span[], key: string): boolean {
  // Only the last span that starts at or before the key can contain it.
  const span = spans[countLeading(spans, ({ from }) => from <= key) - 1];
  return span !== undefined && key < span.to;
}

/** May change and return one of the arguments, so use neither of them afterwards. */
function union(a: Set<string>, b: Set<string>): Set<string> {
  const large = a.size < b.size ? b : a;
  const small = large === a ? b : a;
  for (const key of small) large.add(key);
  return large;
}
