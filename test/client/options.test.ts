// Every method of the client, of a transaction and of a helper supports an option or reports it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Client, compare, EtcdError, op, type Transaction } from "../../src/quorlet.ts";
import { keySpace } from "../../src/testing.ts";

/** The arguments before the options, and the options that must cause a TypeError. */
type Row = readonly [args: readonly unknown[], rejected?: string];

interface Subject {
  readonly target: object;
  readonly methods: Readonly<Record<string, Row>>;
  /** Accessors, functions that are often passed as callbacks, and internal methods. */
  readonly withoutOptions?: string;
}

const values: Readonly<Record<string, unknown>> = {
  dryRun: true,
  if: compare("k").version("=", 1),
  ttl: 60,
  revision: 1,
  at: "1s",
  limit: 1,
  order: "descend",
  maxModRevision: 1,
  ignoreValue: true,
  ignoreLease: true,
};

async function subjectsOf(client: Client, tx: Transaction): Promise<readonly Subject[]> {
  const range = { prefix: "k" };
  const run = () => undefined;
  const urls = ["http://127.0.0.1:1"];
  const election = client.election("election");
  const deletion = "dryRun limit maxModRevision";
  const plain: Row = [[]];
  const write: Row = [[], "dryRun"];

  return [
    {
      target: client,
      methods: {
        get: [["k"]],
        getAll: [[range]],
        pages: [[range]],
        scan: [[range]],
        follow: [[range]],
        watch: [[range]],
        history: [["k"]],
        revisionAt: [["1s"]],
        historyId: plain,
        usage: [["k"]],
        put: [["k", "v"], "dryRun if"],
        create: [["k", "v"], "dryRun if"],
        update: [["k", "v"], "dryRun if"],
        delete: [[range], `${deletion} if`],
        revert: [[range], "if"],
        compact: [[1], "dryRun"],
        txn: [[], "dryRun if"],
        transaction: [[run], "dryRun"],
        modify: [["k", run], "dryRun"],
        lease: plain,
        leases: plain,
        keepLease: [[1n]],
        renewLease: [[1n]],
        revokeLease: [[1n], "dryRun"],
        timeToLive: [[1n]],
        lock: [["l"]],
        tryLock: [["l"]],
        withLock: [["l", run]],
        election: [["e"]],
        register: [["r", "v"], "dryRun"],
        view: [["k"]],
        namespace: [["n/"]],
        memberList: plain,
        status: plain,
        on: [["connection", run]],
      },
      withoutOptions: "close fullKey",
    },
    {
      target: tx,
      methods: {
        get: [["k"], "revision at"],
        getAll: [[range], "revision at order maxModRevision"],
        put: [["k", "v"], "dryRun ignoreValue ignoreLease"],
        delete: [[range], deletion],
      },
      withoutOptions: "settle end keyChangedSince finalConditions",
    },
    {
      target: op,
      methods: {
        get: [[range], "at"],
        put: [["k", "v"], "dryRun ttl"],
        delete: [[range], deletion],
        txn: [[client.txn()], "dryRun"],
      },
    },
    {
      target: client.txn(),
      methods: { commit: [[], "dryRun if"] },
      withoutOptions: "if then else",
    },
    {
      target: client.maintenance,
      methods: {
        addMember: [[urls], "dryRun"],
        updateMember: [[1n, urls], "dryRun"],
        removeMember: [[1n], "dryRun"],
        promoteMember: [[1n], "dryRun"],
        moveLeader: [[1n], "dryRun"],
        disarm: [[{ memberId: 1n, kind: "noSpace" }], "dryRun"],
        defragment: write,
        alarms: write,
        hash: [[0], "dryRun"],
        snapshot: plain,
      },
    },
    {
      target: client.config,
      methods: {
        list: plain,
        get: [["retention"]],
        set: [["retention", "1h"], "dryRun"],
        unset: [["retention"], "dryRun"],
      },
    },
    {
      target: client.quotas,
      methods: { list: plain, set: [["k", { keys: 1 }], "dryRun"], remove: [["k"], "dryRun"] },
    },
    {
      target: client.watch("k"),
      methods: { ready: plain, batches: plain },
      withoutOptions: "close request onCreated onEvents onProgress onFailed",
    },
    {
      target: await client.lease({ ttl: 600 }),
      methods: { timeToLive: plain, revoke: write },
      withoutOptions: "stopKeepAlive letGo toJSON onRenewed onLost",
    },
    { target: await client.lock("lock", { ttl: 600 }), methods: { unlock: plain } },
    {
      target: election,
      methods: { campaign: [["v"]], lead: [["v", run], "dryRun"], leader: plain, observe: plain },
    },
    {
      target: await election.campaign("v", { ttl: 600 }),
      methods: { proclaim: [["v"], "dryRun"], resign: plain },
    },
    { target: election.lead("v", run), methods: { close: plain } },
    {
      target: await client.register("registered", "v"),
      methods: { update: [["v"], "dryRun"], close: plain },
    },
    {
      target: await client.view("k"),
      methods: { waitFor: [[1]], waitUntil: [[run]], on: [["change", run]], close: plain },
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

/** The signal is aborted, so that no request is sent. @returns the message of any other error. */
async function call(target: object, name: string, args: readonly unknown[], options: object) {
  try {
    const result = Reflect.get(target, name).call(target, ...args, {
      signal: AbortSignal.abort(),
      ...options,
    });
    if (name !== "txn") await (name === "batches" ? result : (result?.next?.() ?? result));
    return "";
  } catch (error) {
    return error instanceof EtcdError ? "" : String(error);
  }
}

test("every method warns about an unknown option, and rejects one that is unsafe to ignore", async (t) => {
  const { client } = await keySpace(t);
  const warnings: string[] = [];
  t.mock.method(process, "emitWarning", (message: string) => warnings.push(message));
  const unset = Object.fromEntries(Object.keys(values).map((option) => [option, undefined]));
  let rows = 0;

  const check = async (tx: Transaction): Promise<void> => {
    for (const { target, methods, withoutOptions } of await subjectsOf(client, tx)) {
      const listed = [...Object.keys(methods), ...wordsOf(withoutOptions)];
      assert.deepEqual(
        methodsOf(target).filter((name) => !listed.includes(name)),
        [],
      );

      for (const [name, [args, rejected]] of Object.entries(methods)) {
        const method = `${target.constructor.name}.${name}`;
        const unknown = `unknown${++rows}`;
        await call(target, name, args, { [unknown]: 1 });
        const reports = warnings.splice(0).filter((text) => text.includes(`"${unknown}"`));
        assert.equal(reports.length, 1, method);

        const refused: string[] = [];
        for (const [option, value] of Object.entries(values)) {
          const error = await call(target, name, args, { [option]: value });
          if (/^TypeError: .*(unknown|no) option/.test(error)) refused.push(option);
        }
        assert.deepEqual(refused.sort(), wordsOf(rejected).sort(), method);

        const shared = {
          ...unset,
          dryRun: false,
          order: "ascend",
          timeoutMs: 60_000,
          codec: undefined,
        };
        assert.doesNotMatch(await call(target, name, args, shared), /(unknown|no) option/, method);
      }
    }

    throw new EtcdError(0, "checked");
  };

  await assert.rejects(client.transaction(check, { timeoutMs: 600_000 }), /checked/);
});

test("options that are shared with other calls do not prevent a correct write", async (t) => {
  const { client } = await keySpace(t);
  t.mock.method(process, "emitWarning", () => {});
  const isNew = compare("k").version("=", 0);
  const shared = { if: isNew, limit: 10, previous: true, timeoutMs: 60_000 };

  await client
    .txn()
    .if(isNew)
    .then(op.put("k", "v", shared))
    .commit(shared);

  const page = { limit: 10, timeoutMs: 60_000 };
  assert.equal((await client.delete("k", page)).deleted, 1);
});

test("the options of getAll do not make pages and scan skip or repeat keys", async (t) => {
  const seed = Object.fromEntries(Array.from({ length: 120 }, (_, i) => [`k${100 + i}`, `${-i}`]));
  const { client } = await keySpace(t, { seed });
  t.mock.method(process, "emitWarning", () => {});

  const count = async (items: AsyncIterable<unknown>): Promise<number> => {
    let total = 0;
    for await (const _ of items) total++;
    return total;
  };
  const range = { prefix: "k" };

  const sortings: object[] = [{ order: "descend" }, { sortBy: "value" }];
  for (const sorting of sortings) {
    assert.equal(await count(client.pages(range, sorting)), 1);
    await assert.rejects(
      count(client.pages(range, { ...sorting, size: 50 })),
      /use getAll to sort/,
    );
    await assert.rejects(count(client.scan(range, sorting)), /use getAll to sort/);
  }

  const harmless: object = { sortBy: "key", order: "ascend", limit: 5 };
  assert.equal(await count(client.scan(range, harmless)), 120);
});
