// Transactions as functions and the typed results of `txn`, with Quorlet and with etcd.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Client,
  type Condition,
  compare,
  type KeyValue,
  op,
  StatusCode,
  type Transaction,
  type Txn,
  type TxnResult,
} from "../../../src/quorlet.ts";
import { Bank } from "../../support/bank.ts";
import { withEachServer } from "../../support/servers/clientServers.ts";
import { contentsOf, namespacesOf, textOf } from "./support.ts";

withEachServer(({ server, client: root }) => {
  /** Creates a namespace in which each of the given keys has the value "0". */
  const spaceWith = namespacesOf(root);

  test("a transaction sees its own writes, and commits them together", async () => {
    const client = await spaceWith("a", "b/1", "b/2", "b/3", "c", "d");

    const seen = await client.transaction(async (tx) => {
      const before = tx.get("a");
      tx.put("a", "1");
      tx.put("b/0", "deleted again");
      tx.delete({ prefix: "b/" });
      tx.put("b/2", "1");
      tx.delete("c");
      tx.delete({ from: "d" });
      tx.put("e", "1");

      assert.equal((await before)?.text(), "0");
      assert.equal((await tx.get("a"))?.text(), "1");
      assert.equal(await tx.get("b/1"), undefined);
      assert.equal(textOf(await tx.getAll({ from: "b" }, { limit: 1 })), "b/2=1");
      assert.equal((await client.get("a"))?.text(), "0");
      return textOf(await tx.getAll({ all: true }));
    });

    assert.equal(seen, "a=1 b/2=1 e=1");
    assert.equal(await contentsOf(client), seen);
  });

  test("a transaction runs again exactly if something that it read has changed", async () => {
    interface Case {
      readonly read: (tx: Transaction) => Promise<unknown>;
      readonly change: (client: Client) => Promise<unknown>;
      readonly runs: number;
    }
    const all = (tx: Transaction) => tx.getAll({ prefix: "k" });
    const firstTwo = (tx: Transaction) => tx.getAll({ prefix: "k" }, { limit: 2 });
    const cases: Case[] = [
      { read: (tx) => tx.get("k1"), change: (c) => c.put("k1", "0"), runs: 2 },
      { read: (tx) => tx.get("k1"), change: (c) => c.delete("k1"), runs: 2 },
      { read: (tx) => tx.get("k2"), change: (c) => c.put("k2", ""), runs: 2 },
      { read: (tx) => tx.get("k1"), change: (c) => c.put("k3", ""), runs: 1 },
      { read: all, change: (c) => c.put("k9", ""), runs: 2 },
      { read: all, change: (c) => c.put("k3", ""), runs: 2 },
      { read: all, change: (c) => c.delete("k3"), runs: 2 },
      { read: all, change: (c) => c.delete({ prefix: "k" }), runs: 2 },
      { read: all, change: (c) => c.put("l", ""), runs: 1 },
      {
        read: (tx) => tx.getAll({ prefix: "empty/" }),
        change: (c) => c.put("empty/1", ""),
        runs: 2,
      },
      { read: firstTwo, change: (c) => c.put("k2", ""), runs: 2 },
      { read: firstTwo, change: (c) => c.delete("k3"), runs: 2 },
      { read: firstTwo, change: (c) => c.put("k4", ""), runs: 1 },
      { read: firstTwo, change: (c) => c.delete("k5"), runs: 1 },
    ];

    const check = async ({ read, change, runs: expected }: Case): Promise<void> => {
      const client = await spaceWith("k1", "k3", "k5");
      let runs = 0;
      await client.transaction(async (tx) => {
        await read(tx);
        if (++runs === 1) await change(client);
        tx.put("result", `${runs}`);
      });
      assert.equal((await client.get("result"))?.text(), `${expected}`, `${read} ${change}`);
    };

    await Promise.all(cases.map(check));
  });

  test("a limited range that ends at an own write keeps the conditions on that key", async () => {
    const client = await spaceWith("a");
    let runs = 0;
    const append = async (tx: Transaction): Promise<void> => {
      tx.put("a", `${(await tx.get("a"))?.text() ?? ""}+`);
      await tx.getAll({ from: "a" }, { limit: 1 });
      if (++runs === 1) await client.delete("a");
    };

    await client.transaction(append);
    assert.deepEqual({ contents: await contentsOf(client), runs }, { contents: "a=+", runs: 2 });

    await client.transaction(append);
    assert.deepEqual({ contents: await contentsOf(client), runs }, { contents: "a=++", runs: 3 });
  });

  test("reads show one revision, and a function that throws writes nothing", async () => {
    const client = await spaceWith("a", "b");
    let ended: Transaction | undefined;

    const failing = client.transaction(async (tx) => {
      ended = tx;
      await tx.get("a");
      await client.put("b", "1");
      tx.put("a", "1");
      throw new Error(`b is ${(await tx.get("b"))?.text()}`);
    });

    await assert.rejects(failing, /b is 0/);
    assert.equal(await contentsOf(client), "a=0 b=1");
    assert.throws(() => ended?.put("a", "2"), /the transaction has ended/);
  });

  test("a write that follows an unfinished read prevents the commit", async () => {
    const client = await spaceWith("a", "b");
    const add = async (tx: Transaction, key: string) => {
      const text = (await tx.get(key))?.text();
      tx.put(key, `${text}+`);
    };

    // The test awaits this work, which must not reject: nothing would handle that in a program.
    const late: Promise<unknown>[] = [];
    const runs: ((tx: Transaction) => unknown)[] = [
      (tx) => add(tx, "a").then(() => late.push(add(tx, "b"))),
      (tx) => late.push(add(tx, "a"), add(tx, "b")),
      (tx) => late.push(tx.getAll({ all: true }).then(() => tx.delete("a"))),
      (tx) => late.push(tx.get("a").then(() => add(tx, "b"))),
      // No read is in progress, because the transaction has the value.
      (tx) => {
        tx.put("a", "1", { ttl: 60 });
        const reads = Array.from({ length: 20 }, () => () => tx.get("a"));
        const all = reads.reduce<Promise<unknown>>((last, read) => last.then(read), tx.get("a"));
        late.push(all.then(() => tx.put("b", "1")));
      },
    ];

    for (const run of runs) {
      await assert.rejects(
        client.transaction(run),
        /^TypeError: .*must await.*nothing was written/,
      );
      await Promise.all(late);
      assert.equal(await contentsOf(client), "a=0 b=0", `${run}`);
    }
  });

  test("a write during the commit is reported, and a write after it throws", async (t) => {
    const client = await spaceWith();
    let last: Transaction | undefined;
    const run = (tx: Transaction): void => {
      last = tx;
      tx.put("a", "1");
    };

    await client.transaction(run);
    assert.throws(() => last?.put("b", "1"), /the transaction has ended/);

    const start = client.txn.bind(client);
    t.mock.method(client, "txn", () => {
      last?.put("b", "1");
      return start();
    });
    await assert.rejects(client.transaction(run), {
      message: /must await.*only its earlier writes were committed/,
      maybeApplied: true,
    });
    assert.equal(await contentsOf(client), "a=1");
  });

  test("a transaction without writes may leave reads unfinished", async () => {
    const client = await spaceWith("a", "b");
    const first = await client.transaction((tx) => Promise.race([tx.get("a"), tx.get("b")]));
    const { read } = await client.transaction((tx) => ({ read: tx.get("b") }));
    assert.equal(first?.keyText(), "a");
    assert.equal((await read)?.keyText(), "b");
  });

  test("reads that end after the function are conditions of the commit", async () => {
    const client = await spaceWith("a", "b");
    const readForever = async (tx: Transaction): Promise<void> => {
      for (;;) await tx.get("b");
    };
    const reads: ((tx: Transaction) => Promise<unknown>)[] = [
      (tx) => Promise.race([tx.get("a"), tx.get("b")]),
      (tx) => Promise.any([tx.get("a"), tx.get("b").then(() => tx.getAll({ all: true }))]),
      (tx) => Promise.all([Promise.reject(new Error("missing")), tx.get("b")]).catch(() => {}),
      (tx) => Promise.race([Promise.resolve(), readForever(tx)]),
    ];

    for (const [index, read] of reads.entries()) {
      let runs = 0;
      await client.transaction(async (tx) => {
        tx.put("a", `${index}`);
        await tx.get("other");
        if (++runs === 1) await client.put("b", "1");
        await read(tx);
      });

      assert.deepEqual(
        { contents: await contentsOf(client), runs },
        { contents: `a=${index} b=1`, runs: 2 },
        `${read}`,
      );
    }
  });

  test("only one transaction sees a key that each deletes and returns as a pending read", async () => {
    const client = await spaceWith("job");
    const take = async (): Promise<KeyValue | undefined> => {
      const { job } = await client.transaction((tx) => {
        const job = tx.get("job");
        tx.delete("job");
        return { job };
      });
      return await job;
    };

    assert.equal((await Promise.all([take(), take(), take()])).filter(Boolean).length, 1);
  });

  test("a read that is too late to become a condition fails", async (t) => {
    const client = await spaceWith("a");
    let last: Transaction | undefined;
    let rejected: Promise<void> | undefined;
    const start = client.txn.bind(client);
    t.mock.method(client, "txn", () => {
      rejected = assert.rejects(async () => last?.get("a"), /the transaction has ended/);
      return start();
    });

    await client.transaction((tx) => {
      last = tx;
      tx.put("b", "1");
    });

    await (rejected ?? assert.fail("nothing was committed"));
  });

  test("onCommit receives the revision for which a view can wait", async () => {
    const client = await spaceWith("a");
    await using view = await client.view("");
    const revisions: number[] = [];
    const options = { onCommit: (revision: number) => revisions.push(revision) };

    const revisionOf = async (key: string): Promise<number> =>
      (await client.get(key))?.modRevision ?? assert.fail(`${key} is missing`);

    // The first run causes a conflict. Only the run that commits is reported.
    let runs = 0;
    const change = async (): Promise<string> => {
      if (++runs > 1) return "1";
      await client.put("a", "");
      return "never committed";
    };
    await client.modify("a", change, options);
    assert.deepEqual(revisions.splice(0), [await revisionOf("a")]);

    await client.transaction((tx) => tx.put("b", "2", { ttl: 60 }), options);
    const lastRevision = await revisionOf("b");
    assert.deepEqual(revisions.splice(0), [lastRevision]);

    // A transaction without writes reports the revision of the store at which it read.
    await client.transaction((tx) => tx.get("a"), options);
    assert.deepEqual(revisions.splice(0), [lastRevision]);

    // A transaction that fails reports nothing.
    await assert.rejects(client.transaction(() => assert.fail(), options));
    assert.equal(await revisionOf("b"), lastRevision);
    assert.deepEqual(revisions, []);

    await view.waitFor(lastRevision);
    assert.deepEqual([...view.values()], ["1", "2"]);
  });

  test("the error after conflicts has the number of runs and a key that changed", async () => {
    interface Case {
      /** Causes a conflict in runs 1 and 2. The error names the key of the last conflict. */
      readonly change: (client: Client, run: number) => Promise<unknown>;
      readonly reportedKey: string;
    }
    const cases: Case[] = [
      { change: (client) => client.put("k2", ""), reportedKey: "k2" },
      { change: (client, run) => client.delete(`k${run}`), reportedKey: "k2" },
      { change: (client, run) => client.put(`k${run}/new`, ""), reportedKey: "k2/new" },
    ];

    for (const { change, reportedKey } of cases) {
      const client = await spaceWith("k0", "k1", "k2");
      const stop = new AbortController();
      let runs = 0;
      const run = async (tx: Transaction): Promise<void> => {
        await tx.getAll({ prefix: "k" });
        if (++runs === 3) return stop.abort();
        await change(client, runs);
        tx.put("result", "");
      };

      await assert.rejects(client.transaction(run, { signal: stop.signal }), {
        message: new RegExp(
          `after 3 runs of the transaction, 2 with a conflict: key "${reportedKey}" had`,
        ),
        reason: "aborted",
        maybeApplied: false,
      });
    }
  });

  test("a compaction repeats the function, even if it catches the error", async () => {
    const client = await spaceWith("a", "b");
    let runs = 0;

    const seen = await client.transaction(async (tx) => {
      await tx.get("a");
      if (++runs === 1) await client.compact((await client.put("other", "")).header.revision);
      return (await tx.get("b").catch(() => undefined))?.text();
    });

    assert.deepEqual({ seen, runs }, { seen: "0", runs: 2 });
  });

  test("only a transaction that writes is limited in what it reads", async () => {
    const client = await spaceWith(...Array.from({ length: 128 }, (_, i) => `k${i}`));
    const count = async (tx: Transaction, limit = 0) =>
      (await tx.getAll({ prefix: "k" }, { limit })).length;

    assert.equal(await client.transaction(count), 128);
    await client.transaction(async (tx) => tx.put("count", `${await count(tx, 127)}`));

    await assert.rejects(
      client.transaction(async (tx) => tx.put("count", `${await count(tx)}`)),
      { message: /too many operations.* 129 comparisons.*--max-txn-ops/, maybeApplied: false },
    );

    const guard = { if: compare("count").version("=", 1) };
    await assert.rejects(
      client.transaction(async (tx) => tx.put("count", `${await count(tx, 127)}`), guard),
      /128 comparisons.* minus 1 for the option "if"/,
    );
    assert.equal((await client.get("count"))?.text(), "127");
  });

  test("a transaction can be nested only in one of the same namespace", async () => {
    const client = await spaceWith();
    const data = client.namespace("data/");
    const inner = op.txn(data.txn().then(op.put("k", "v")));
    const error = { name: "TypeError", message: /must come from the same namespace/ };

    assert.throws(() => client.txn().then(inner), error);
    assert.throws(() => client.namespace("other/").txn().else(inner), error);

    await client.namespace("da").namespace("ta/").txn().then(inner).commit();
    assert.equal((await data.get("k"))?.text(), "v");
  });

  test("the condition of a lock or leadership guards writes in every namespace", async () => {
    const client = await spaceWith();
    const locks = client.namespace("locks/");
    const data = client.namespace("data/");
    const lock = await locks.lock("job");
    const leadership = await locks.election("leader").campaign("me");

    const outcomesOf = async (held: Condition, writer: Client): Promise<boolean[]> => {
      const guarded = writer.txn().if(held).then(op.put("k", "v"));
      const nested = await writer.txn().then(op.txn(guarded)).commit();
      const put = writer.transaction((tx) => tx.put("k", "v"), { if: held });
      const isCommitted = await put.then(
        () => true,
        () => false,
      );
      return [(await guarded.commit()).succeeded, nested.results[0].succeeded, isCommitted];
    };
    const assertOutcome = async (expected: boolean): Promise<void> => {
      for (const { held } of [lock, leadership]) {
        for (const writer of [client, locks, data, locks.namespace("inner/")]) {
          assert.deepEqual(await outcomesOf(held, writer), [expected, expected, expected]);
        }
      }
    };

    await assertOutcome(true);
    await lock.unlock();
    await leadership.resign();
    await assertOutcome(false);
  });

  test("a false condition rejects a transaction, and a conflict does not", async () => {
    const client = await spaceWith("a");
    const lock = await client.lock("lock");
    let runs = 0;
    const append = async (text = ""): Promise<string> => {
      if (++runs === 1) await client.put("a", "1");
      return `${text}+`;
    };

    assert.equal(await client.modify("a", append, { if: lock.held }), "1+");

    await lock.unlock();
    const rejection = { code: StatusCode.failedPrecondition, maybeApplied: false };
    await assert.rejects(client.modify("a", append, { if: lock.held }), rejection);
    await assert.rejects(
      client.transaction((tx) => tx.get("a"), { if: [lock.held] }),
      rejection,
    );

    await assert.rejects(client.modify("a", append, { if: undefined as never }), TypeError);
    assert.equal(await contentsOf(client), "a=1+");
  });

  test("a timeout or abort ends a function that hangs or always conflicts", async () => {
    const client = await spaceWith("a");
    const hanging = client.transaction(() => new Promise(() => {}), { timeoutMs: 1 });
    await assert.rejects(hanging, { reason: "deadline", maybeApplied: false });

    const stop = new AbortController();
    let runs = 0;
    const conflict = async (): Promise<string> => {
      await client.put("a", "other");
      if (++runs === 3) stop.abort();
      return "mine";
    };

    await assert.rejects(client.modify("a", conflict, { signal: stop.signal }), {
      reason: "aborted",
      maybeApplied: false,
    });
    assert.equal(await contentsOf(client), "a=other");
  });

  test("the results of txn have the types of its operations", async () => {
    const client = await spaceWith("a", "b");
    const { results } = await client.txn().then(op.get("a"), op.delete("b")).commit();
    assert.equal(results[0].count, 1);
    assert.equal(results[1].deleted, 1);

    const create = (prefix: string) =>
      client
        .txn()
        .if(compare({ prefix }).version("=", 0))
        .then(op.put(prefix, "new"))
        .else(op.get({ prefix }))
        .commit();

    const taken = await create("a");
    assert.ok(!taken.succeeded);
    assert.equal(textOf(taken.results[0].pairs), "a=0");

    const free = await create("b");
    assert.ok(free.succeeded);
    assert.equal(free.results[0].previous, undefined);
    // @ts-expect-error The result of a put has no pairs.
    assert.equal(free.results[0].pairs, undefined);

    // Programs for earlier releases still compile.
    const [first] = results;
    assert.equal(first.kind === "delete" ? first.deleted : first.kind, "range");
    const ops = [op.get("a")];
    ops.push(op.put("c", ""));
    let txn = client.txn();
    txn = txn.if().then(...ops);
    const builder: Txn = txn.then(op.get("c"));
    const general: TxnResult = await builder.commit();
    assert.equal(general.results.length, 3);
    const again = await client
      .txn()
      .then(...ops)
      .commit();
    assert.ok(again.results[1]?.kind === "put");
  });

  test("transfers of 20 clients keep the total, and each is applied once", async () => {
    const clients = Array.from({ length: 20 }, () => server().newClient().namespace("bank/"));
    const bank = await Bank.open(clients);
    await bank.untilCommitted(40);
    await bank.closeAndAudit();
    for (const client of clients) client.close();
  });
});
