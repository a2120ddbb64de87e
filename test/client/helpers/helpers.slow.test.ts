// Registrations, leader loops and live views, with Quorlet and with etcd.
import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { inspect } from "node:util";
import { z } from "zod";
import {
  type CallError,
  type Client,
  json,
  type LeaderTerm,
  op,
  type ViewChange,
} from "../../../src/quorlet.ts";
import { withEachServer } from "../../support/servers/clientServers.ts";
import { retryTransient, turnsUntil } from "../../support/turns.ts";

withEachServer(({ server, client: root }) => {
  let spaces = 0;
  const newSpace = (): Client => root().namespace(`space${++spaces}/`);
  const collect = (messages: string[]) => ({
    onError: ({ message }: Error): void => void messages.push(message),
  });

  test("a registration returns after a deletion, an overwrite and a revoked lease", async () => {
    const client = newSpace();
    const errors: string[] = [];
    await using registration = await client.register("k", "1", collect(errors));
    const current = async () => (await client.get("k")) ?? assert.fail("the key is missing");
    const disturbances = [
      () => client.delete("k"),
      () => client.put("k", "without a lease"),
      () => client.put("k", "with its lease", { ignoreLease: true }),
      async () => client.revokeLease((await current()).lease),
    ];

    for (const disturb of disturbances) {
      const { revision } = registration;
      await disturb();
      await turnsUntil(() => registration.revision > revision, "the key is written again");
      const pair = await current();
      assert.equal(pair.text(), "1");
      assert.notEqual(pair.lease, 0n);
    }
    assert.deepEqual(errors.slice(0, 2), ['key "k" was deleted', 'key "k" was overwritten']);
    assert.ok(registration.isRegistered);

    await registration.close();
    assert.equal(await root().get(`space${spaces}/k`), undefined);
    assert.ok(!registration.isRegistered);
    await assert.rejects(registration.update("2"), { reason: "closed" });
  });

  test("a registration stores its latest value, and survives a rejected one", async () => {
    const client = newSpace();
    await using registration = await client.register("k", "1");

    await Promise.all(["2", "3", "4"].map((value) => registration.update(value)));
    await assert.rejects(registration.update(new Uint8Array(1_600_000)), /too large/);
    assert.equal((await client.get("k"))?.text(), "4");

    await registration.update("5");
    const pair = await client.get("k");
    assert.equal(pair?.text(), "5");
    assert.equal(pair?.modRevision, registration.revision);
  });

  test("a second registration of a key waits for the first to close", async () => {
    const client = newSpace();
    const errors: string[] = [];
    const first = await client.register("k", "first");

    const waiting = client.register("k", "second", collect(errors));
    await turnsUntil(() => errors.length > 0, "the conflict is reported");
    assert.match(errors.join(), /^key "k" belongs to lease \w+; waiting until it is released$/);

    await retryTransient(async () => {
      await assert.rejects(client.register("k", "third", { timeoutMs: 50 }), (error: CallError) => {
        assert.match(`${error.reason} ${error.cause}`, /^deadline .* belongs to lease/);
        return true;
      });
    }, "a timeout has the conflict as its cause");
    assert.equal((await client.get("k"))?.version, 1);

    await first.close();
    await using second = await waiting;
    assert.equal((await client.get("k"))?.text(), "second");
    assert.ok(second.isRegistered);
  });

  test("a leader loop waits for its function before it campaigns again", async () => {
    const client = newSpace();
    const terms: LeaderTerm[] = [];
    const finish = new AbortController();
    const election = client.election("e");
    await using loop = election.lead("a", async (term) => {
      if (terms.push(term) === 1) await once(finish.signal, "abort");
      await setTimeout(600_000, undefined, { signal: term.signal });
    });
    await turnsUntil(() => loop.isLeader, "the first term");
    const [first = assert.fail()] = terms;

    await client.delete({ prefix: "e/" });
    await turnsUntil(() => first.signal.aborted, "the loss");
    assert.deepEqual(
      { isLeader: loop.isLeader, leader: await election.leader() },
      { isLeader: false, leader: undefined },
    );

    finish.abort();
    await turnsUntil(() => loop.isLeader, "the second term");
    const commits = terms.map(async ({ held }) => (await client.txn().if(held).commit()).succeeded);
    assert.deepEqual(await Promise.all(commits), [false, true]);

    await loop.close();
    await loop.done;
    assert.equal(await election.leader(), undefined);
  });

  test("a leader loop deletes its key if that was overwritten without the lease", async () => {
    const client = newSpace();
    let terms = 0;
    const election = client.election("e");
    await using loop = election.lead("a", ({ signal }) => ++terms && once(signal, "abort"));
    await turnsUntil(() => loop.isLeader, "the first term");

    const { key } = (await election.leader()) ?? assert.fail();
    await client.put(key, "without a lease");
    await turnsUntil(() => terms === 2, "the second term");

    assert.equal(await client.get(key), undefined);
  });

  test("a leader loop repeats a function that returns, and ends with its error", async () => {
    const client = newSpace();
    const signals: AbortSignal[] = [];
    const loop = client.election("e").lead("a", async ({ signal }) => {
      // The loop itself would retry this error.
      if (signals.push(signal) === 3) await client.put("k", "", { lease: 1n });
    });

    await assert.rejects(loop.done, /lease not found/);
    assert.deepEqual(
      signals.map(({ aborted }) => aborted),
      [true, true, true],
    );
    assert.equal(await client.election("e").leader(), undefined);
  });

  test("a view applies transactions as a whole, and keeps the last valid value", async () => {
    const client = newSpace();
    const errors: string[] = [];
    await client.put("n/a", "1");
    await using view = await client.view("n/", { codec: json(z.number()), ...collect(errors) });
    const seen: [readonly ViewChange<number>[], object][] = [];
    view.on("change", (changes) => seen.push([changes, Object.fromEntries(view)]));

    await client.txn().then(op.put("n/b", "2"), op.delete("n/a")).commit();
    await client.put("n/b", '"text"');
    await client.put(Uint8Array.of(110, 47, 255), "3");
    await view.waitFor((await client.put("n/c", "4")).header.revision);

    const change = (key: string, value?: number, previous?: number) => ({ key, value, previous });
    assert.deepEqual(seen, [
      [[change("b", 2), change("a", undefined, 1)], { b: 2 }],
      [[change("c", 4)], { b: 2, c: 4 }],
    ]);
    assert.equal(inspect(view), "Map(2) { 'b' => 2, 'c' => 4 }");
    assert.equal(errors.length, 2);
    assert.match(errors.join("\n"), /^cannot decode the value of key "n\/b".*\n.*valid UTF-8$/);

    const { header } = await client.put("outside the view", "");
    await view.waitFor(header.revision);
    assert.equal(view.revision, header.revision);
    await view.waitFor((await client.delete("n/absent")).header.revision);

    const { signal } = new AbortController();
    await assert.rejects(view.waitFor(header.revision + 9, { timeoutMs: 1, signal }), {
      reason: "deadline",
    });
    assert.deepEqual(getEventListeners(signal, "abort"), []);
  });

  test("a view does not call a listener that was removed", async () => {
    const client = newSpace();
    // @ts-expect-error Values other than text require a codec.
    await using view = await client.view<number>("");
    const calls: string[] = [];
    view.on("change", () => {
      calls.push("first");
      removeSecond();
    });
    const removeSecond = view.on("change", () => calls.push("second"));

    await view.waitFor((await client.put("k", "")).header.revision);
    assert.deepEqual(calls, ["first"]);
  });

  test("the helpers end without an error when their signal aborts or their client closes", async () => {
    for (const end of ["abort", "close"]) {
      const client = server().newClient().namespace(end);
      const stop = new AbortController();
      const options = { signal: stop.signal, onError: assert.ifError };
      const loop = client
        .election("e")
        .lead("", ({ signal }) => client.watch("x", { signal }).batches().next(), options);
      const view = await client.view("v/", options);
      const helpers = [loop, view, await client.register("k", "", options)];
      await turnsUntil(() => loop.isLeader, "the loop leads");

      if (end === "abort") stop.abort();
      else client.close();

      await Promise.all(helpers.map(({ done }) => done));
      assert.ok(!view.isConnected);
    }

    assert.equal((await root().getAll({ prefix: "abort" })).count, 0);
  });

  test("the helpers reject invalid arguments", async () => {
    await assert.rejects(root().register("", "v"), /key is not provided/);
    await assert.rejects(root().register("k", "v", { ttl: -1 }), RangeError);
    await assert.rejects(root().view("v", { signal: AbortSignal.abort() }), { reason: "aborted" });
    await assert.rejects(root().view("v", { codec: json as never }), TypeError);
    await assert.rejects(root().view("v", { timeoutMs: Number.NaN }), /timeoutMs must be/);
    const signal = new AbortController() as never;
    await assert.rejects(root().view("v", { signal }), /signal must be an AbortSignal/);

    const election = root().election("e");
    assert.throws(() => election.lead("v", () => {}, { ttl: -1 }), RangeError);
    assert.throws(() => election.lead("v", undefined as never), /run must be a function/);
  });
});
