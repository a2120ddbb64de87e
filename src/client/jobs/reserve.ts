// Keeps space for claims, so that a queue can be drained after it has filled a quota.
//
// Under a full quota of keys, a claim replaces keys of the reserve, and the keys that its job frees
// are replaced with them again. The space is thus never free for other programs' puts. A quota of
// bytes regains space only by a compaction, so a worker whose claim it refuses deletes the reserve.
// No push succeeds before it has completed the reserve.
import { equalBytes } from "../../base/bytes.ts";
import type { Compare, RequestOp } from "../../protocol/proto/kv.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { RangeResult } from "../kv/results.ts";
import { compare, op } from "../kv/txn.ts";
import type { Op } from "../kv/txnTypes.ts";
import type { Layout } from "./layout.ts";
import { commitWithRetries } from "./requests.ts";

/** A claim needs two keys and about 0.3 kB. Each job that fails keeps one more key. */
const reserveKeys = 4;
/** A job's value and its counter. */
export const keysPerJob = 2;
const reserveValue = " ".repeat(256);

/** The keys of the reserve, as a read has found them. */
export interface Reserve {
  readonly present: readonly Uint8Array[];
  readonly missing: readonly Uint8Array[];
}

const listKeys = (layout: Layout): Uint8Array[] =>
  Array.from({ length: reserveKeys }, (_, number) => layout.key("quota-reserve", `${number}`));

export const hasReserve = (layout: Layout): Compare[] =>
  listKeys(layout).map((key) => compare(key).version(">", 0));

export const countReserve = (layout: Layout): Op<"range"> =>
  op.get(layout.all("quota-reserve"), { countOnly: true });

/** @param result that of `countReserve`. */
export const lacksReserve = ({ count }: RangeResult): boolean => count < reserveKeys;

/** A full quota of keys has taken some of its keys. */
export const isPartial = (result: RangeResult): boolean => result.count > 0 && lacksReserve(result);

export const putReserveKey = (key: Uint8Array): RequestOp => op.put(key, reserveValue);

export const putReserve = (layout: Layout): RequestOp[] => listKeys(layout).map(putReserveKey);

export async function readReserve(
  client: KeyStore,
  layout: Layout,
  signal: AbortSignal | undefined,
): Promise<Reserve> {
  const txn = client.txn().then(op.get(layout.all("quota-reserve"), { keysOnly: true }));
  const [{ pairs }] = (await commitWithRetries(txn, signal)).results;
  const present = pairs.map(({ key }) => key);
  const missing = listKeys(layout).filter((key) => !present.some((one) => equalBytes(one, key)));
  return { present, missing };
}

export async function deleteReserve(
  client: KeyStore,
  layout: Layout,
  signal: AbortSignal,
): Promise<void> {
  await commitWithRetries(client.txn().then(op.delete(layout.all("quota-reserve"))), signal);
}

export async function restoreReserve(
  client: KeyStore,
  layout: Layout,
  signal: AbortSignal | undefined,
): Promise<void> {
  const txn = client.txn().if(...hasReserve(layout));
  txn.else(...putReserve(layout));
  await commitWithRetries(txn, signal);
}
