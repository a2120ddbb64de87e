// The loads with which a busy program could starve its own leases. Each outlasts their TTL.
import { utf8Text } from "../../../../src/base/bytes.ts";
import type { Lock } from "../../../../src/client/concurrency/lock.ts";
import { op } from "../../../../src/client/kv/txn.ts";
import { type Context, patient, runConcurrently } from "./context.ts";
import { type Entry, eventToEntry, pairToEntry, viewToEntries } from "./observer.ts";

/** @param spare a lock with the short TTL, whose watch began before the last compaction. */
export type Load = (context: Context, spare: Lock) => Promise<void>;

/** A scan reads 100 keys first. The rest arrives at once, and takes longer than the TTL. */
const itemCount = 400;
const itemsPerTxn = 100;
const itemPrefix = "items/";
/** The time for which one large value occupies the link. */
export const valueMs = 200;
/** This is less than the shortest pause between two checks of the leases. */
const churnPauseMs = 12;

const durationMsOf = ({ ttlSec }: Context): number => 1_500 * ttlSec;
const valueCountOf = (context: Context): number => Math.ceil(durationMsOf(context) / valueMs);
export const createValue = ({ bytesPerMs }: Context, index: number): string =>
  `${index}`.padEnd(valueMs * bytesPerMs);

const grants: Load = async (context) => {
  const { client, sleep } = context;
  let hasEnded = false;
  void sleep(durationMsOf(context)).then(() => {
    hasEnded = true;
  });

  while (!hasEnded) {
    await using _lease = await client.lease(patient);
    await sleep(churnPauseMs);
  }
};

/** @returns the revisions of the transactions. */
function writeItems({ client }: Context): Promise<number[]> {
  return runConcurrently(itemCount / itemsPerTxn, async (part) => {
    const keys = Array.from({ length: itemsPerTxn }, (_, i) => `${itemPrefix}${part}-${i}`);
    const txn = client.txn().then(...keys.map((key) => op.put(key, "")));
    return (await txn.commit()).header.revision;
  });
}

const watchBacklog: Load = async (context) => {
  const { client, observer, block } = context;
  const from = Math.min(...(await writeItems(context)));

  const entries: Entry[] = [];
  for await (const event of client.watch({ prefix: itemPrefix }, { from })) {
    block(durationMsOf(context) / itemCount);
    entries.push(eventToEntry(event));
    if (entries.length === itemCount) break;
  }
  observer.expectChanges("the backlog of a watch", entries, itemPrefix, from);
};

const scanBacklog: Load = async (context) => {
  const { client, observer, block } = context;
  const revision = Math.max(...(await writeItems(context)));

  const entries: Entry[] = [];
  for await (const pair of client.scan({ prefix: itemPrefix })) {
    block(durationMsOf(context) / itemCount);
    entries.push(pairToEntry(pair));
  }
  observer.expectKeys("a scan", entries, itemPrefix, revision);
};

const largeView: Load = async (context) => {
  const { client, observer, block } = context;
  await writeItems(context);

  const decode = (bytes: Uint8Array): string => {
    block(durationMsOf(context) / itemCount);
    return utf8Text(bytes);
  };
  await using view = await client.view(itemPrefix, { codec: { decode } });
  observer.expectKeys("a large view", viewToEntries(view, itemPrefix), itemPrefix, view.revision);
};

/**
 * Deletes the key of a lock early in a transfer, which must not delay the report of that loss.
 * @returns a function to call whenever a value has been transferred.
 */
function deleteDuringTransfer(context: Context, spare: Lock): () => void {
  const { observer, outsider, sleep } = context;
  const count = valueCountOf(context);
  let transferredCount = 0;
  let wasDeletedEarly = false;

  const deleteKey = async (): Promise<void> => {
    await sleep(valueMs);
    await outsider.delete(utf8Text(spare.key));
    wasDeletedEarly = transferredCount < count / 4;
  };
  deleteKey().catch((error: unknown) => observer.fail(`a deletion fails with "${error}"`));

  return () => {
    transferredCount++;
    const isDue = wasDeletedEarly && transferredCount === Math.ceil(0.75 * count);
    if (isDue && !spare.lost.aborted) {
      observer.failUnlessFault("a transfer has delayed the loss of a lock");
    }
  };
}

const uploads: Load = async (context, spare) => {
  const { client, observer } = context;
  const onTransferred = deleteDuringTransfer(context, spare);

  await runConcurrently(valueCountOf(context), async (index) => {
    const value = createValue(context, index);
    const { revision } = (await client.put("uploaded", value)).header;
    observer.expectChanges("a large put", [["uploaded", value, revision]], "", revision);
    onTransferred();
  });
};

const downloads: Load = async (context, spare) => {
  const { client, observer, outsider } = context;
  const value = createValue(context, 0);
  await outsider.put("downloaded", value);
  const onTransferred = deleteDuringTransfer(context, spare);

  await runConcurrently(valueCountOf(context), async () => {
    observer.expect("a large value", (await client.get("downloaded"))?.text(), value);
    onTransferred();
  });
};

const largeEvents: Load = async (context, spare) => {
  const { client, observer, outsider } = context;
  const count = valueCountOf(context);
  const from = observer.history.revision + 1;
  for (let i = 0; i < count; i++) await outsider.put("published", createValue(context, i));
  const onTransferred = deleteDuringTransfer(context, spare);

  const entries: Entry[] = [];
  for await (const event of client.watch("published", { from })) {
    entries.push(eventToEntry(event));
    onTransferred();
    if (entries.length === count) break;
  }
  observer.expectChanges("large events", entries, "published", from);
};

export const loads = {
  grants,
  watchBacklog,
  scanBacklog,
  largeView,
  uploads,
  downloads,
  largeEvents,
};
export type LoadName = keyof typeof loads;
export const loadNames = Object.keys(loads) as readonly LoadName[];
/** Only these give the client a reason to open another connection. */
export const transfers: readonly LoadName[] = ["uploads", "downloads", "largeEvents"];
