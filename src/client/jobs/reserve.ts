// Keeps space for claims, so that a queue can be drained after it has filled a quota.
//
// A worker whose claim is refused deletes the reserve. No push succeeds before it has restored the
// reserve, so the space goes to the workers.
import type { Compare, RequestOp } from "../../protocol/proto/kv.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import { compare, op } from "../kv/txn.ts";
import type { Op } from "../kv/txnTypes.ts";
import type { Layout } from "./layout.ts";
import { commitWithRetries } from "./requests.ts";

/** A claim needs two keys and about 0.3 kB. Each job that fails keeps one more key. */
const reserveKeys = 4;
const reserveValue = " ".repeat(256);

export const hasReserve = (layout: Layout): Compare =>
  compare(layout.all("quota-reserve")).version(">", 0);

export const countReserve = (layout: Layout): Op<"range"> =>
  op.get(layout.all("quota-reserve"), { countOnly: true });

export const putReserve = (layout: Layout): RequestOp[] =>
  Array.from({ length: reserveKeys }, (_, number) =>
    op.put(layout.key("quota-reserve", `${number}`), reserveValue),
  );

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
  const txn = client.txn().if(hasReserve(layout));
  txn.else(...putReserve(layout));
  await commitWithRetries(txn, signal);
}
