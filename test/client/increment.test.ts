// client.increment, the command and the JSON route against a cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusCode } from "../../src/base/errors.ts";
import { connect } from "../../src/client.ts";
import { testCluster } from "../../src/testing.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { Etcd, findEtcd, noEtcdReason } from "../support/servers/etcd.ts";

const increment = (endpoint: string, line: string) =>
  ownCtl({
    tool: "quorlet",
    args: ["increment", ...line.split(" "), `--endpoints=${endpoint}`, "--command-timeout=60s"],
  });

test("increments work against a cluster", async (t) => {
  const run = await testCluster(t);
  const [endpoint = ""] = run.cluster.endpoints;
  using client = connect(endpoint);

  await t.test("concurrent calls get distinct values, which a watch sees as puts", async () => {
    const space = client.namespace("space/");
    await using watch = client.watch("space/visits");
    await watch.ready();

    const values = await Promise.all(Array.from({ length: 200 }, () => space.increment("visits")));

    const expected = values.map((_, i) => i + 1);
    assert.deepEqual(
      values.toSorted((a, b) => a - b),
      expected,
    );
    const seen: number[] = [];
    for await (const { pair } of watch) {
      if (seen.push(Number(pair.text())) === values.length) break;
    }
    assert.deepEqual(seen, expected);
    assert.equal(await space.increment("visits", -200), 0);
  });

  await t.test("max and ttl limit a rate, with one lease for each window", async () => {
    const request = () => client.increment("rate", 1, { max: 2, ttl: 600 });

    assert.deepEqual([await request(), await request(), await request()], [1, 2, undefined]);
    assert.equal((await client.leases()).length, 1);

    await run.clock.advance("11m");
    assert.equal(await request(), 1);
  });

  await t.test("invalid arguments and values fail without an effect", async () => {
    const { header } = await client.put("large", `${Number.MAX_SAFE_INTEGER}`);
    const refused = { reason: "refused", maybeApplied: false, operation: 'increment "large"' };

    await assert.rejects(client.increment("large"), { ...refused, code: StatusCode.outOfRange });
    await assert.rejects(client.namespace("large").increment(""), /key is not provided/);
    await assert.rejects(client.increment("k", 0.5), /by must be an integer; received 0.5/);
    await assert.rejects(client.increment("k", { ttl: 1 } as never), /by must be an integer/);
    await assert.rejects(client.increment("k", 1, { max: Number.NaN }), /max must be an integer/);
    await assert.rejects(client.increment("k", 1, { ttl: 0 }), /ttl must be a positive/);
    await assert.rejects(client.increment("k", 1, { max: 9, ttl: 0.5 }), /at least one second/);
    await assert.rejects(client.increment("k", 1, { repeatable: true } as never), /unknown option/);
    assert.equal((await client.getAll("k")).header.revision, header.revision);
  });

  await t.test("a call whose response is lost is not repeated", async () => {
    await using proxy = await run.proxy();
    const retrying = proxy.client({ retryForMs: 60_000 });
    await proxy.loseResponse();

    assert.equal(await retrying.increment("once", 1, { max: 0 }), undefined);
    await assert.rejects(retrying.increment("once"), { maybeApplied: true });
    assert.equal(await retrying.increment("once"), 2);
  });

  await t.test("the command prints the value, and exits with 7 above --max", async () => {
    const lines = [
      ["stock", 0, "1\n"],
      ["stock -6", 0, "-5\n"],
      ["stock --max -4", 0, "-4\n"],
      ["stock --max -4", 7, ""],
      ["stock 9007199254740997 --ttl 1m", 0, "9007199254740993\n"],
      ["stock 1.5", 128, ""],
      ["stock 1 2", 128, ""],
      ["stock --max=", 128, ""],
      ["stock --ttl 0", 128, ""],
      ["stock --max 9 --ttl 500ms", 128, ""],
      ["stock -w table", 4, ""],
      ["stock -9007199254740993", 0, "0\n"],
    ] as const;
    for (const [line, code, stdout] of lines) {
      assert.partialDeepStrictEqual(await increment(endpoint, line), { code, stdout }, line);
    }

    const { stdout, stderr } = await increment(endpoint, "stock --max 0 -w json");
    assert.partialDeepStrictEqual(JSON.parse(stdout), { header: {}, succeeded: false, value: 0 });
    assert.match(stderr, /would exceed --max 0; the value remains 0/);
  });

  await t.test("the JSON API tells an absent number from 0", async () => {
    const post = async (fields: object): Promise<unknown> => {
      const body = JSON.stringify({ key: btoa("json"), ...fields });
      const response = await fetch(`http://${endpoint}/v3/kv/increment`, { method: "POST", body });
      const { succeeded, value } = (await response.json()) as Record<string, unknown>;
      return [succeeded, value];
    };

    assert.deepEqual(await post({}), [true, "1"]);
    assert.deepEqual(await post({ by: 0 }), [true, "1"]);
    assert.deepEqual(await post({ max: 0 }), [undefined, "1"]);
    assert.deepEqual(await post({ by: "-3", max: "0" }), [true, "-2"]);

    for (const name of ["TTL", "ttl"]) {
      await post({ key: btoa(name), [name]: 60 });
      assert.notEqual((await client.get(name))?.lease ?? 0n, 0n, name);
    }
  });
});

const binary = findEtcd();

test("etcd rejects an increment with a clear error", {
  skip: !binary && noEtcdReason,
}, async () => {
  await using etcd = await Etcd.start({ binary: binary ?? assert.fail() });
  const { endpoint } = etcd.member(0);
  using client = connect(endpoint);
  const message = /increment requires Quorlet 0\.18\.0 or later/;

  await assert.rejects(client.increment("k", 1, { ttl: 60 }), { message, maybeApplied: false });
  assert.match((await increment(endpoint, "k")).stderr, message);
  assert.equal(await client.get("k"), undefined);
});
