// Every method of the client, of a transaction and of a helper supports an option or rejects it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Client, compare, EtcdError, op, type Transaction } from "../../src/quorlet.ts";
import { keySpace } from "../../src/testing.ts";

interface Subject {
  readonly target: object;
  /** The arguments that precede the options of each method. */
  readonly methods: Readonly<Record<string, readonly unknown[]>>;
  /** Accessors, functions that are often passed as callbacks, and internal methods. */
  readonly withoutOptions?: string;
}

async function subjectsOf(client: Client, tx: Transaction): Promise<readonly Subject[]> {
  const range = { prefix: "k" };
  const run = () => undefined;
  const urls = ["http://127.0.0.1:1"];
  const election = client.election("election");
  const queue = client.queue("queue");
  await queue.push("v");

  return [
    {
      target: client,
      methods: {
        get: ["k"],
        getAll: [range],
        pages: [range],
        scan: [range],
        follow: [range],
        watch: [range],
        history: ["k"],
        revisionAt: ["1s"],
        historyId: [],
        usage: ["k"],
        put: ["k", "v"],
        create: ["k", "v"],
        update: ["k", "v"],
        increment: ["k", 1],
        delete: [range],
        revert: [range],
        compact: [1],
        txn: [],
        transaction: [run],
        modify: ["k", run],
        lease: [],
        leases: [],
        keepLease: [1n],
        renewLease: [1n],
        revokeLease: [1n],
        timeToLive: [1n],
        lock: ["l"],
        tryLock: ["l"],
        withLock: ["l", run],
        election: ["e"],
        semaphore: ["s", 1],
        queue: ["q", undefined],
        register: ["r", "v"],
        view: ["k"],
        namespace: ["n/"],
        memberList: [],
        status: [],
        on: ["connection", run],
      },
      withoutOptions: "close fullKey getHeldKey watchHeldKey",
    },
    {
      target: tx,
      methods: {
        get: ["k"],
        getAll: [range],
        put: ["k", "v"],
        delete: [range],
        push: [queue, "v"],
      },
      withoutOptions: "preparePushes settle end keyChangedSince finalConditions",
    },
    {
      target: op,
      methods: {
        get: [range],
        put: ["k", "v"],
        delete: [range],
        txn: [client.txn()],
      },
    },
    {
      target: client.txn(),
      methods: { commit: [] },
      withoutOptions: "if then else",
    },
    {
      target: client.maintenance,
      methods: {
        addMember: [urls],
        updateMember: [1n, urls],
        removeMember: [1n],
        promoteMember: [1n],
        moveLeader: [1n],
        disarm: [{ memberId: 1n, kind: "noSpace" }],
        defragment: [],
        alarms: [],
        hash: [0],
        snapshot: [],
      },
    },
    {
      target: client.config,
      methods: {
        list: [],
        get: ["retention"],
        set: ["retention", "1h"],
        unset: ["retention"],
      },
    },
    {
      target: client.quotas,
      methods: { list: [], set: ["k", { keys: 1 }], remove: ["k"] },
    },
    {
      target: client.watch("k"),
      methods: { ready: [], batches: [] },
      withoutOptions: "close request onCreated onEvents onProgress onFailed",
    },
    {
      target: await client.lease({ ttl: 600 }),
      methods: { timeToLive: [], revoke: [] },
      withoutOptions: "stopKeepAlive toJSON onRenewed onLost discard isLeftToExpire",
    },
    { target: await client.lock("lock", { ttl: 600 }), methods: { unlock: [] } },
    { target: client.semaphore("s", 1), methods: { acquire: [], tryAcquire: [], run: [run] } },
    {
      target: queue,
      methods: {
        push: ["v"],
        preparePush: ["v"],
        work: [run],
        take: [],
        jobs: [],
        counts: [],
        list: ["failed"],
        retry: ["id"],
        discard: ["id"],
      },
      withoutOptions: "stagePush",
    },
    {
      target: await queue.take({ ttl: 600 }),
      methods: { release: [], fail: ["error"] },
      withoutOptions: "done",
    },
    {
      target: election,
      methods: { campaign: ["v"], lead: ["v", run], leader: [], observe: [] },
    },
    {
      target: await election.campaign("v", { ttl: 600 }),
      methods: { proclaim: ["v"], resign: [] },
    },
    { target: election.lead("v", run), methods: { close: [] } },
    {
      target: await client.register("registered", "v"),
      methods: { update: ["v"], close: [] },
    },
    {
      target: await client.view("k"),
      methods: { waitFor: [1], waitUntil: [run], on: ["change", run], close: [] },
      withoutOptions: "get has revisionOf keys values entries forEach",
    },
  ];
}

function methodsOf(target: object): string[] {
  if (target === Object.prototype) return [];
  const own = Object.entries(Object.getOwnPropertyDescriptors(target))
    .filter(([name, { value }]) => typeof value === "function" && name !== "constructor")
    .map(([name]) => name);
  return [...own, ...methodsOf(Object.getPrototypeOf(target))];
}

const wordsOf = (text = ""): string[] => text.match(/\w+/g) ?? [];

/** The signal is aborted, so that no request is sent. */
async function call(target: object, name: string, args: readonly unknown[], options: object) {
  const result = Reflect.get(target, name).call(target, ...args, {
    ...options,
    signal: AbortSignal.abort(),
  });
  if (name !== "txn") await (name === "batches" ? result : (result?.next?.() ?? result));
}

test("every method rejects an unknown option, unless it is undefined or null", async (t) => {
  const { client } = await keySpace(t);

  const check = async (tx: Transaction): Promise<void> => {
    for (const { target, methods, withoutOptions } of await subjectsOf(client, tx)) {
      const listed = [...Object.keys(methods), ...wordsOf(withoutOptions)];
      assert.deepEqual(
        methodsOf(target).filter((name) => !listed.includes(name)),
        [],
      );

      for (const [name, args] of Object.entries(methods)) {
        const method = `${target.constructor.name}.${name}`;
        for (const value of [1, 0, false, ""]) {
          const rejected = call(target, name, args, { other: value });
          await assert.rejects(rejected, /^TypeError: .*unknown option "other"/, method);
        }

        const unset = { other: undefined, another: null };
        const error = await call(target, name, args, unset).catch(String);
        assert.doesNotMatch(`${error}`, /unknown option "(an)?other"/, method);
      }
    }

    throw new EtcdError(0, "checked");
  };

  await assert.rejects(client.transaction(check, { timeoutMs: 600_000 }), /checked/);
});

test("the options of other methods cause an error instead of a wrong write or read", async (t) => {
  const { client } = await keySpace(t, { seed: { k: "first" } });
  const { revision } = (await client.put("k", "second")).header;
  const range = { prefix: "k" };
  const rows: readonly [object, (options: object) => Promise<unknown>][] = [
    [{ revision: revision - 1 }, (options) => client.put("k", "stale", options)],
    [{ if: compare("k").version("=", 0) }, (options) => client.put("k", "stale", options)],
    [{ revision: revision - 1 }, (options) => client.delete("k", options)],
    [{ limit: 1 }, (options) => client.delete(range, options)],
    [{ dryRun: true }, (options) => client.txn().then(op.delete("k")).commit(options)],
    [{ rev: revision - 1 }, (options) => client.get("k", options)],
    [{ order: "descend" }, async (options) => client.pages(range, options).next()],
    [{ limit: 1 }, async (options) => client.scan(range, options).next()],
  ];

  for (const [options, call] of rows) {
    await assert.rejects(call(options), /^TypeError: .*unknown option/, `${call}`);
  }
  assert.equal((await client.get("k"))?.text(), "second");
});

test("an option that the type of a method declares is valid, even if it has no effect", async (t) => {
  const { client } = await keySpace(t);
  const shared = { timeoutMs: 60_000, retryForMs: 1, repeatable: true };

  await client.create("k", "1", { ...shared, previous: true, ttl: 600 });
  await client.update("other", "1", { ...shared, revision: 0, previous: true, ttl: 600 });
  const pair = await client.get("k", { ...shared, limit: 1, sortBy: "key", order: "ascend" });
  assert.equal(pair?.text(), "1");
  await client.pages({ all: true }, { ...shared, size: 1, minModRevision: 1 }).next();

  const election = client.election("e");
  await using leadership = await election.campaign("a", { ttl: 600, timeoutMs: 60_000 });
  await leadership.proclaim("b", shared);
  assert.equal((await election.leader(shared))?.text(), "b");
  await client.revokeLease(pair.lease, shared);
});
