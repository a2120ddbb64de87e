// The tasks that a busy program repeats, all at the same time. Each checks the promises of one
// feature in src/docs/reference/client.md.

import { utf8Text } from "../../../../src/base/bytes.ts";
import { EtcdError, StatusCode } from "../../../../src/base/errors.ts";
import { Client } from "../../../../src/client/client.ts";
import type { Lock, LockOptions } from "../../../../src/client/concurrency/lock.ts";
import { op } from "../../../../src/client/kv/txn.ts";
import { type Context, patient, runConcurrently } from "./context.ts";
import { type Entry, eventToEntry, pairToEntry } from "./observer.ts";
import { serveQueue } from "./queueTasks.ts";
import { shareSemaphore } from "./semaphoreTasks.ts";
import { workOnQueue } from "./workTask.ts";

/** @param name no other run of any task has this name, or one that begins with it. */
export type Task = (context: Context, name: string) => Promise<void>;

/** Several tasks write to this prefix, and several read it. */
export const dataPrefix = "data/";
const rivalCount = 3;

async function writeAndRead({ client, observer, draw }: Context, name: string): Promise<void> {
  const key = `${dataPrefix}${draw(8)}`;
  const { revision } = (await client.put(key, name)).header;
  observer.expectChanges("a put", [[key, name, revision]], "", revision);
  if (draw(3) === 0) await client.delete(`${dataPrefix}${draw(8)}`);

  const { header, pairs } = await client.getAll({ prefix: dataPrefix });
  observer.expect("whether a read includes an earlier put", header.revision >= revision, true);
  observer.expectKeys("a read", pairs.map(pairToEntry), dataPrefix, header.revision);
}

/** A snapshot before the revision of `ready`, and the events, must have each change once. */
async function watchAfterSnapshot({ client, observer }: Context, name: string): Promise<void> {
  const watch = client.watch({ prefix: dataPrefix });
  try {
    const first = await watch.ready();
    await client.put(`${dataPrefix}watched`, "");
    const { revision } = (await client.put(`${dataPrefix}watched`, name)).header;
    observer.expect("a later result of watch.ready", await watch.ready(), first);

    const { pairs } = await client.getAll({ prefix: dataPrefix }, { revision: first - 1 });
    observer.expectKeys("a snapshot", pairs.map(pairToEntry), dataPrefix, first - 1);

    const entries: Entry[] = [];
    for await (const event of watch) {
      entries.push(eventToEntry(event));
      if (event.pair.modRevision >= revision) break;
    }
    observer.expectChanges("the events of a watch", entries, dataPrefix, first);
  } finally {
    watch.close();
  }
}

function expectCount({ observer }: Context, subject: string, key: string): void {
  observer.later(() => {
    const values = observer.history.listChanges(key).map(({ value }) => Number(value));
    const increments = values.map((_, index) => index + 1);
    observer.expect(`the values of a counter of ${subject}`, values, increments);
    observer.expectUnlessFault(`the increments of ${subject}`, values.length, rivalCount);
  });
}

async function countInTransactions(context: Context, name: string): Promise<void> {
  const { client } = context;
  const options = { timeoutMs: patient.timeoutMs };
  expectCount(context, "transactions", name);

  await runConcurrently(rivalCount, async (index) => {
    if (index === 0) {
      await client.modify(name, (count = "0") => `${Number(count) + 1}`, options);
      return;
    }
    await client.transaction(async (tx) => {
      const [pair] = await tx.getAll({ prefix: name });
      tx.put(name, `${Number(pair?.text() ?? 0) + 1}`);
    }, options);
  });
}

/** Only the lock keeps the read and the write of one caller together. */
async function countUnderLock(
  context: Context,
  name: string,
  options: LockOptions = patient,
): Promise<void> {
  const { client, observer } = context;
  const key = `${name}count`;
  expectCount(context, options.lease ? "withLock with one lease" : "withLock", key);

  const tokens: number[] = [];
  const increment = async (lock: Lock): Promise<void> => {
    using _holding = observer.hold(utf8Text(lock.key), lock.revision, lock.lost);
    const count = Number((await client.get(key))?.text() ?? 0);
    const put = op.put(key, `${count + 1}`);
    await client.txn().if(lock.held).then(put).commit();
    tokens.push(lock.revision);
  };

  await runConcurrently(rivalCount, () => client.withLock(name, increment, options));
  const sorted = tokens.toSorted((a, b) => a - b);
  observer.expect("the fencing tokens of a lock", tokens, sorted);
}

async function shareLease(context: Context, name: string): Promise<void> {
  const { client, observer } = context;
  await using lease = await client.lease(patient);
  const options = { lease, timeoutMs: patient.timeoutMs };
  await countUnderLock(context, name, options);

  const lock = await client.lock(`${name}again`, options);
  const again = await client.tryLock(`${name}again`, options);
  observer.expect("the token of a holder that asks again", again?.revision, lock.revision);
}

async function pollLock({ client, observer }: Context, name: string): Promise<void> {
  const locks = await runConcurrently(rivalCount, () => client.tryLock(name, patient));
  const winners = locks.filter((lock) => lock !== undefined);
  observer.expectUnlessFault("the winners of a free lock", winners.length, 1);
  observer.expect("whether a lock has several holders", winners.length > 1, false);
  for (const lock of winners) await lock.unlock();

  const keys = winners.map(({ key }) => utf8Text(key));
  observer.later(() => {
    const written = new Set(observer.history.listChanges(name).map(({ key }) => key));
    observer.expectUnlessFault("the keys that tryLock has written", [...written], keys);
  });
}

/** The reader continues only when the second leader has come and gone. */
async function observeLeaders({ client, observer }: Context, name: string): Promise<void> {
  const election = client.election(name);
  const nested = client.election(`${name}/replica`);
  const leaders = election.observe({ timeoutMs: patient.timeoutMs });

  try {
    await using first = await election.campaign("first", patient);
    const values = [(await leaders.next()).value?.text()];
    await first.proclaim("proclaimed");
    await first.resign();

    await using replica = await nested.campaign("replica", patient);
    const leader = await election.leader();
    observer.expect("the leader beside a nested election", leader?.text(), undefined);
    await replica.resign();

    await (await election.campaign("second", patient)).resign();
    await using _last = await election.campaign("last", patient);
    for await (const pair of leaders) {
      values.push(pair.text());
      if (pair.text() === "last") break;
    }

    // After a fault, a value may have been written twice.
    const distinct = observer.hadFault ? [...new Set(values)] : values;
    observer.expect("the observed leaders", distinct, ["first", "proclaimed", "second", "last"]);
  } finally {
    await leaders.return();
  }
}

async function registerBriefly(context: Context, name: string): Promise<void> {
  const { client, observer, outsider } = context;
  await using registration = await client.register(name, "up", patient);
  const events = client.watch(name, { from: registration.revision + 1 });
  await outsider.delete(name);
  for await (const { kind } of events) {
    if (kind === "put") break;
  }
  await registration.update("busy");
  await registration.close();

  observer.later(() => {
    const values = observer.history.listChanges(name).map(({ value }) => value);
    // Closing leaves the key to its lease if the revocation waits behind a transfer.
    const expected = ["up", undefined, "up", "busy"];
    observer.expectUnlessFault("the values of a registration", values.slice(0, 4), expected);
  });
}

async function keepPermanentKey({ client, observer }: Context, name: string): Promise<void> {
  await client.put(name, "permanent");
  const outcome = await client.register(name, "up", patient).then(
    (registration) => registration.close(),
    (error: unknown) => (error instanceof EtcdError ? error.code : `${error}`),
  );
  observer.expect("register on a permanent key", outcome, StatusCode.alreadyExists);

  // The namespace limits the damage of a client that sends the request.
  const deletion = client.namespace(name).delete({ prefix: "" });
  const isRefused = await deletion.catch((error: unknown) => error instanceof TypeError);
  observer.expect("whether the deletion of an empty prefix is refused", isRefused, true);
  observer.expect("a permanent key", (await client.get(name))?.text(), "permanent");
}

export const tasks: Readonly<Record<string, Task>> = {
  writeAndRead,
  watchAfterSnapshot,
  countInTransactions,
  countUnderLock,
  shareLease,
  pollLock,
  observeLeaders,
  registerBriefly,
  keepPermanentKey,
  // With --commit and --against, the client may be that of an earlier release.
  ...("queue" in Client.prototype && { serveQueue, workOnQueue, shareSemaphore }),
};
