// The IDs of jobs.
//
// The client's own have the form rPOSITION-UNIQUE, which sorts after the IDs of 0.18.0. A position
// is at least a revision of the cluster, so the order of the jobs needs no clock and no shared
// counter. It is higher if jobs were imported from a cluster with higher revisions.
import { fromLatin1, toLatin1, utf8Bytes, utf8Text } from "../../base/bytes.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { RangeResult } from "../kv/results.ts";
import { op } from "../kv/txn.ts";
import type { Op } from "../kv/txnTypes.ts";
import { type Folder, formatNumber, type Layout, parseNumber, type Span } from "./layout.ts";
import { commitWithRetries } from "./requests.ts";

export const formatId = (position: number, unique: string): string =>
  `r${formatNumber(position)}-${unique}`;

/** The jobs from a position on. The range ends before IDs of other programs, such as "report". */
export const jobsFrom = (layout: Layout, position: number): Span => ({
  from: layout.key("jobs", formatId(position, "")),
  to: layout.key("jobs", "r1"),
});

/** @param position one that is known to be recent, because etcd reads the whole range. */
export const getLastJob = (layout: Layout, position: number): Op<"range"> =>
  op.get(jobsFrom(layout, position), { order: "descend", limit: 1, keysOnly: true });

/**
 * Returns a position after all jobs that were pushed before a read.
 * @param last the result of `getLastJob` in that read.
 */
export function findNextPosition(layout: Layout, revision: number, last: RangeResult): number {
  const [pair] = last.pairs;
  const position = pair && parseNumber(layout.idOf("jobs", pair.key).slice(1));
  return Math.max(revision, (position ?? 0) + 1);
}

/** Another program may have used an ID again while the earlier job is still stored in `folder`. */
export async function findUnusedId(
  client: KeyStore,
  layout: Layout,
  { folder, id, signal }: { folder: Folder; id: string; signal: AbortSignal | undefined },
): Promise<string> {
  const txn = client.txn().then(op.get(layout.key(folder, id), { countOnly: true }));
  const { header, results } = await commitWithRetries(txn, signal);
  return results[0].count === 0 ? id : `${id}~${header.revision}`;
}

/** The bytes of an ID that is not UTF-8 become the unpaired surrogates from here on. */
const escapeStart = 0xdc00;

/** @param id its bytes, as Latin-1. */
export function toPublicId(id: string): string {
  if (!/[\x80-\xff]/.test(id)) return id;

  const text = utf8Text(fromLatin1(id));
  if (toLatin1(utf8Bytes(text)) === id) return text;
  return id.replace(/[\x80-\xff]/g, (byte) =>
    String.fromCharCode(escapeStart + byte.charCodeAt(0)),
  );
}

export function fromPublicId(id: string): string {
  if (id.isWellFormed()) return toLatin1(utf8Bytes(id));
  return id.replace(/[\udc80-\udcff]/g, (escaped) =>
    String.fromCharCode(escaped.charCodeAt(0) - escapeStart),
  );
}
