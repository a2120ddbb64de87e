// A range goes back to an earlier revision, on Quorlet and on a real etcd, with writers beside it.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { promisify } from "node:util";
import { EtcdError, StatusCode } from "../../../src/base/errors.ts";
import type { CallError } from "../../../src/client/callError.ts";
import type { Client } from "../../../src/client/client.ts";
import { connect } from "../../../src/client/connect.ts";
import type { CallOptions } from "../../../src/client/connection/channel.ts";
import type { TxnResult } from "../../../src/client/kv/results.ts";
import { type RevertChange, type RevertStore, revertRange } from "../../../src/client/kv/revert.ts";
import { op, Txn } from "../../../src/client/kv/txn.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { serverEntry } from "../../support/paths.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../support/servers/etcd.ts";

interface Server extends AsyncDisposable {
  readonly endpoints: readonly string[];
}

const binary = findEtcd();
const servers = [
  {
    name: "Quorlet",
    skip: false,
    start: (): Promise<Server> => Cluster.start({ members: 1, auth: { bcryptCost: 4 } }),
  },
  {
    name: "etcd",
    skip: binary === undefined && noEtcdReason,
    start: (): Promise<Server> =>
      Etcd.start({
        binary: binary ?? assert.fail("there is one"),
        flags: ["--unsafe-no-fsync", "--bcrypt-cost=4"],
      }),
  },
] as const;

const range = { prefix: "app/" };

async function valuesOf(client: Client): Promise<Readonly<Record<string, string>>> {
  const values: Record<string, string> = {};
  for await (const pair of client.scan(range)) values[pair.keyText()] = pair.text();
  return values;
}

function describeChange(change: RevertChange): string {
  const key = Buffer.from(change.key).toString();
  if (change.kind === "delete") return `delete ${key}`;
  const lost = change.kind === "put" && change.lostLease !== undefined ? " without lease" : "";
  return `${change.kind} ${key}=${change.pair?.text()}${lost}`;
}

/** The client, with something around the sending of each transaction. */
const withTxnInterceptor = (
  client: Client,
  send: (commit: () => ReturnType<Txn["commit"]>) => ReturnType<Txn["commit"]>,
): RevertStore => ({
  get: (key, options) => client.get(key, options),
  scan: (keys, options) => client.scan(keys, options),
  timeToLive: (id, options) => client.timeToLive(id, options),
  txn: () => {
    const txn = client.txn();
    const commit = txn.commit.bind(txn);
    txn.commit = (options) => send(() => commit(options));
    return txn;
  },
});

for (const { name, skip, start } of servers) {
  test(`${name}: revert restores old values and deletes newer keys`, { skip }, async () => {
    await using server = await start();
    const client = connect(server.endpoints);
    const alive = await client.lease({ ttl: 600 });
    const ended = await client.lease({ ttl: 600 });
    await client.put("app/alive", "1", { lease: alive.id });
    await client.put("app/ended", "1", { lease: ended.id });
    await client.put("app/back", "1");
    await client.put("app/changed", "1");
    await client.put("app/deleted", "1");
    await client.put("other", "1");
    const { revision } = (await client.put("app/same", "1")).header;
    const before = await valuesOf(client);

    await ended.revoke();
    await client.delete("app/alive");
    await client.put("app/back", "2");
    await client.put("app/back", "1");
    await client.put("app/changed", "2");
    await client.delete("app/deleted");
    await client.put("app/new", "2");
    const { header } = await client.put("other", "2");

    const want = [
      "put app/alive=1",
      "put app/changed=1",
      "put app/deleted=1",
      "put app/ended=1 without lease",
      "delete app/new",
    ];
    const counts = { put: 4, deleted: 1, kept: 0, skipped: 0 };

    for (const dryRun of [true, false]) {
      assert.equal((await client.getAll("other")).header.revision, header.revision);
      const changes: string[] = [];
      const onChange = (change: RevertChange): void => void changes.push(describeChange(change));
      const options = { revision, dryRun, includeLeased: true, onChange };
      assert.deepEqual(await client.revert(range, options), counts);
      assert.deepEqual(changes, want);
    }

    assert.deepEqual(await valuesOf(client), before);
    assert.equal((await client.get("app/alive"))?.lease, alive.id);
    assert.equal((await client.get("app/ended"))?.lease, 0n);
    assert.equal((await client.get("other"))?.text(), "2");

    const nothing = { put: 0, deleted: 0, kept: 0, skipped: 0 };
    assert.deepEqual(
      await client.revert(range, { revision, includeLeased: true }),
      nothing,
      "a second time",
    );

    const within = client.namespace("app/");
    await client.delete("app/same");
    assert.deepEqual(await within.revert({ all: true }, { revision }), {
      ...nothing,
      put: 1,
      skipped: 1,
    });
    assert.deepEqual(await valuesOf(client), before);
    client.close();
  });

  test(`${name}: a revert of one revision keeps everything that has changed since`, {
    skip,
  }, async () => {
    await using server = await start();
    using client = connect(server.endpoints);
    const lease = await client.lease({ ttl: 600 });
    const deleted = ["app/back", "app/deleted", "app/recreated", "app/twice"];
    const overwritten = ["app/changed", "app/removed", "app/rewritten", "other"];
    for (const key of [...deleted, ...overwritten, "app/untouched"]) await client.put(key, "1");
    await client.put("app/leased", "1", { lease: lease.id });

    const accident = await client
      .txn()
      .then(
        ...[...deleted, "app/leased"].map((key) => op.delete(key)),
        ...[...overwritten, "app/new", "app/used"].map((key) => op.put(key, "2")),
      )
      .commit();
    const onlyRevision = accident.header.revision;

    await client.put("app/back", "1");
    for (const key of ["later", "recreated", "rewritten", "twice", "untouched", "used"]) {
      await client.put(`app/${key}`, "3");
    }
    await client.delete("app/twice");
    const { header } = await client.delete("app/removed");

    for (const dryRun of [true, false]) {
      assert.equal((await client.getAll("other")).header.revision, header.revision);
      const changes: string[] = [];
      const onChange = (change: RevertChange): void => void changes.push(describeChange(change));
      const counts = await client
        .namespace("app/")
        .revert({ all: true }, { onlyRevision, dryRun, onChange });

      assert.deepEqual(counts, { put: 2, deleted: 1, kept: 5, skipped: 1 });
      assert.deepEqual(changes, [
        "skipped leased=undefined",
        "kept recreated=3",
        "kept removed=undefined",
        "kept rewritten=3",
        "kept used=3",
        "kept twice=undefined",
        "put changed=1",
        "put deleted=1",
        "delete new",
      ]);
    }
    assert.equal((await client.get("other"))?.text(), "2");

    const args = ["revert", `--endpoints=${server.endpoints}`, `--only-revision=${onlyRevision}`];
    const { code, stdout } = await ownCtl({ tool: "quorlet", args: [...args, "--include-leased"] });
    assert.equal(code, 0);
    assert.match(stdout, /^keep "app\/used" "3".*^2 put back, 0 deleted, 5 kept$/ms);
    assert.equal((await client.get("app/leased"))?.lease, lease.id);
    assert.equal((await client.get("other"))?.text(), "1");
    assert.deepEqual(await valuesOf(client), {
      "app/back": "1",
      "app/changed": "1",
      "app/deleted": "1",
      "app/later": "3",
      "app/leased": "1",
      "app/recreated": "3",
      "app/rewritten": "3",
      "app/untouched": "3",
      "app/used": "3",
    });
  });

  test(`${name}: a revert of one revision restores more than one transaction can hold`, {
    skip,
  }, async () => {
    await using server = await start();
    using client = connect(server.endpoints);
    const puts = Array.from({ length: 100 }, (_, at) => op.put(`app/small${at}`, `${at}`));
    await client
      .txn()
      .then(...puts)
      .commit();
    for (const digit of "123") await client.put(`app/large${digit}`, digit.repeat(1_400_000));
    const expected = await valuesOf(client);

    const { header } = await client.delete(range);
    const counts = await client.revert(range, { onlyRevision: header.revision });

    assert.deepEqual(counts, { put: 103, deleted: 0, kept: 0, skipped: 0 });
    assert.deepEqual(await valuesOf(client), expected);
  });

  test(`${name}: a revert of a lease's revocation needs includeLeased, and restores no lease`, {
    skip,
  }, async () => {
    await using server = await start();
    using client = connect(server.endpoints);
    const lease = await client.lease({ ttl: 600 });
    const { header } = await client.put("app/leased", "1", { lease: lease.id });
    await lease.revoke();
    const onlyRevision = header.revision + 1;

    assert.equal((await client.revert(range, { onlyRevision })).skipped, 1);
    assert.deepEqual(await valuesOf(client), {});

    await client.revert(range, { onlyRevision, includeLeased: true });
    assert.equal((await client.get("app/leased"))?.lease, 0n);
  });

  test(`${name}: a revert of one revision needs it and the one before`, { skip }, async () => {
    await using server = await start();
    using client = connect(server.endpoints);
    await client.put("app/a", "1");
    await client.put("app/a", "2");
    const { revision } = (await client.delete("app/a")).header;
    await client.compact(revision - 1);

    await assert.rejects(client.revert(range, { onlyRevision: revision - 1 }), /been compacted/);
    await assert.rejects(client.revert(range, { onlyRevision: revision + 1 }), /future revision/);
    await assert.rejects(client.revert(range, { onlyRevision: 1 }), RangeError);
    await assert.rejects(client.revert(range, { onlyRevision: revision, revision }), TypeError);
    assert.deepEqual(await valuesOf(client), {});

    await client.revert(range, { onlyRevision: revision });
    assert.deepEqual(await valuesOf(client), { "app/a": "2" });
  });

  test(`${name}: revert leaves locks and other keys with leases unchanged`, { skip }, async () => {
    await using server = await start();
    using client = connect(server.endpoints);
    const lease = await client.lease({ ttl: 600 });
    const former = await client.lock("app/lock");
    await client.put("app/gained", "1");
    await client.put("app/lost", "1", { lease: lease.id });
    await client.put("app/rewritten", "1", { lease: lease.id });
    const { revision } = (await client.put("app/plain", "1")).header;

    await former.unlock();
    const current = await client.lock("app/lock");
    await client.put("app/gained", "2", { lease: lease.id });
    await client.put("app/lost", "2");
    await client.put("app/rewritten", "1", { lease: lease.id });
    const before = await valuesOf(client);
    await client.put("app/plain", "2");

    const counts = await client.revert(range, { revision });

    assert.deepEqual(counts, { put: 1, deleted: 0, kept: 0, skipped: 4 });
    assert.deepEqual(await valuesOf(client), before);
    assert.equal(await client.tryLock("app/lock"), undefined);

    await current.unlock();
    assert.notEqual(await client.tryLock("app/lock"), undefined);
  });

  test(`${name}: revert keeps a key that is written after it was read`, { skip }, async () => {
    await using server = await start();
    const client = connect(server.endpoints);
    const lease = await client.lease({ ttl: 600 });
    await client.put("app/leased", "1", { lease: lease.id });
    for (const key of ["a", "b", "c"]) await client.put(`app/${key}`, "1");
    const { revision } = (await client.put("other", "1")).header;
    for (const key of ["a", "b", "c", "d", "leased"]) await client.put(`app/${key}`, "2");

    let isFirst = true;
    const store = withTxnInterceptor(client, async (commit) => {
      if (isFirst) {
        isFirst = false;
        await lease.revoke();
        await client.put("app/a", "3");
        await client.delete("app/b");
      }
      return await commit();
    });

    const changes: string[] = [];
    const onChange = (change: RevertChange): void => void changes.push(describeChange(change));
    const counts = await revertRange(store, range, { revision, includeLeased: true, onChange });

    assert.deepEqual(counts, { put: 2, deleted: 1, kept: 2, skipped: 0 });
    assert.deepEqual(changes, [
      "kept app/a=3",
      "kept app/b=undefined",
      "put app/c=1",
      "delete app/d",
      "put app/leased=1 without lease",
    ]);
    assert.deepEqual(await valuesOf(client), { "app/a": "3", "app/c": "1", "app/leased": "1" });
    client.close();
  });

  test(`${name}: a large revert loses no concurrent writes`, { skip }, async () => {
    await using server = await start();
    const client = connect(server.endpoints);
    const keys = Array.from({ length: 1_050 }, (_, i) => `app/${i}`);
    await Promise.all(keys.map((key) => client.put(key, "old")));
    const { revision } = (await client.put("other", "1")).header;
    await Promise.all(keys.map((key) => client.put(key, "new")));

    // Each transaction goes out together with writes to keys of all transactions.
    const written = new Set<string>();
    const writes: Promise<unknown>[] = [];
    let sent = 0;
    const store = withTxnInterceptor(client, async (commit) => {
      for (let at = sent++; at < keys.length && sent <= 20; at += 97) {
        const key = keys[at] ?? assert.fail("within the keys");
        written.add(key);
        writes.push(client.put(key, "written"));
      }
      return await commit();
    });

    const { put, deleted, kept } = await revertRange(store, range, { revision });
    await Promise.all(writes);

    assert.equal(put + kept, keys.length);
    assert.equal(deleted, 0);
    assert.ok(sent >= 11, `at most 100 keys in a transaction: ${sent} transactions`);
    const values = await valuesOf(client);
    for (const key of keys) assert.equal(values[key], written.has(key) ? "written" : "old", key);
    client.close();
  });

  test(`${name}: revert splits large values across several transactions`, { skip }, async () => {
    await using server = await start();
    const client = connect(server.endpoints);
    const large = "v".repeat(700_000);
    for (const key of ["a", "b", "c"]) await client.put(`app/${key}`, large);
    const { header } = await client.delete(range);

    const { put } = await client.revert(range, { revision: header.revision - 1 });

    assert.equal(put, 3);
    assert.equal((await client.get("app/c"))?.text(), large);
    client.close();
  });

  test(`${name}: revert does not report its own write as a conflict after a lost response`, {
    skip,
  }, async () => {
    await using server = await start();
    const client = connect(server.endpoints);
    const { revision } = (await client.put("app/a", "1")).header;
    await client.put("app/a", "2");
    await client.put("app/b", "2");

    let isFirst = true;
    const store = withTxnInterceptor(client, async (commit) => {
      const result = await commit();
      if (!isFirst) return result;
      isFirst = false;
      throw new EtcdError(StatusCode.unavailable, "the connection was lost");
    });

    const counts = await revertRange(store, range, { revision });

    assert.deepEqual(counts, { put: 1, deleted: 1, kept: 0, skipped: 0 });
    assert.deepEqual(await valuesOf(client), { "app/a": "1" });
    client.close();
  });

  test(`${name}: an impossible revert is rejected and writes nothing`, {
    skip,
  }, async () => {
    await using server = await start();
    const client = connect(server.endpoints);
    await client.put("app/a", "1");
    await client.put("app/a", "2");
    const { revision } = (await client.put("app/a", "3")).header;
    await client.compact(revision - 1);

    const rejections = [
      { revision: revision - 2, message: "etcdserver: mvcc: required revision has been compacted" },
      {
        revision: revision + 1,
        message: "etcdserver: mvcc: required revision is a future revision",
      },
    ];
    for (const { revision: wanted, message } of rejections) {
      await assert.rejects(client.revert(range, { revision: wanted }), { message });
    }

    for (const wanted of [0, -1, 1.5, Number.NaN]) {
      await assert.rejects(client.revert(range, { revision: wanted }), RangeError);
    }

    const signal = AbortSignal.abort();
    await assert.rejects(
      client.revert(range, { revision: revision - 1, signal }),
      (error: CallError) => error.reason === "aborted",
    );

    await assert.rejects(revertRange(client, range, { revision: revision - 1 }, 10), {
      code: StatusCode.resourceExhausted,
      message: `more than 10 bytes have changed since revision ${revision - 1}, which is too much to hold in memory: revert smaller ranges`,
    });

    assert.equal((await client.get("app/a"))?.modRevision, revision);
    client.close();
  });

  test(`${name}: quorlet revert prints a line for each key`, { skip }, async () => {
    await using server = await start();
    const client = connect(server.endpoints);
    const send = (...args: readonly string[]): ReturnType<typeof ownCtl> =>
      ownCtl({
        tool: "quorlet",
        args: ["revert", `--endpoints=${server.endpoints.join(",")}`, ...args],
      });

    const lease = await client.lease({ ttl: 600 });
    await client.put("app/a", "\x1b[2Jone\ntwo");
    await client.put("app/b", "é".repeat(50), { lease: lease.id });
    const { revision } = (await client.put("app/c", Uint8Array.of(0xff))).header;
    await lease.revoke();
    await client.delete(range);
    await client.put("app/\x07new", "1");

    const lines = [
      'delete "app/\\anew"',
      'put "app/a" "\\x1b[2Jone\\ntwo"',
      `put "app/b" "${"é".repeat(30)}"… (100 bytes) without lease ${lease.id.toString(16)}, which is gone`,
      'put "app/c" "\\xff"',
    ];
    const target = ["--prefix", "app/", "--to-revision", `${revision}`];

    const skipping = await send(...target, "--dry-run");
    assert.equal(skipping.code, 0);
    assert.match(skipping.stdout, /^skip "app\/b", which had a lease\n.*0 kept, 1 skipped \(dry/s);
    assert.match(skipping.stderr, /^Keys with leases were skipped.*--include-leased/s);

    const flags = [...target, "--include-leased"];
    assert.deepEqual(await send(...flags, "--dry-run"), {
      code: 0,
      stdout: `${[...lines, "3 put back, 1 deleted, 0 kept (dry run: nothing was written)"].join("\n")}\n`,
      stderr: "",
    });

    assert.deepEqual(await send(...flags, "-w", "json"), {
      code: 4,
      stdout: "",
      stderr: "Error: json not supported as output format\n",
    });
    assert.equal((await client.getAll(range)).count, 1);

    assert.deepEqual(await send(...flags), {
      code: 0,
      stdout: `${[...lines, "3 put back, 1 deleted, 0 kept"].join("\n")}\n`,
      stderr: "",
    });
    assert.equal((await send(...flags)).stdout, "0 put back, 0 deleted, 0 kept\n");

    await client.compact(revision + 1);
    const compacted = await send(...flags);
    assert.equal(compacted.code, 1);
    assert.equal(
      compacted.stderr,
      "Error: etcdserver: mvcc: required revision has been compacted\n",
    );
    client.close();
  });

  test(`${name}: a user can revert the keys that their role permits`, { skip }, async () => {
    await using server = await start();
    const client = connect(server.endpoints);
    const alive = await client.lease({ ttl: 600 });
    const ended = await client.lease({ ttl: 600 });
    await client.put("app/a", "1", { lease: alive.id });
    await client.put("app/b", "1", { lease: ended.id });
    const { revision } = (await client.put("other", "1")).header;
    await ended.revoke();
    await client.put("app/a", "2");
    await client.put("other", "2");

    const send = async (line: string): Promise<string> => {
      const args = [...line.split(" "), `--endpoints=${server.endpoints.join(",")}`];
      const { code, stdout, stderr } = await ownCtl({ tool: "quorlet", args });
      return `${stdout}${stderr}${code}`;
    };
    for (const line of [
      "user add root:r",
      "user grant-role root root",
      "user add alice:a",
      "role add app",
      "role grant-permission app readwrite --prefix app/",
      "user grant-role alice app",
      "auth enable",
    ]) {
      assert.match(await send(line), /\n0$/, line);
    }

    const flags = `--to-revision=${revision} --include-leased --user=alice:a`;
    assert.equal(
      await send(`revert --prefix=app/ ${flags}`),
      `put "app/a" "1"\nput "app/b" "1" without lease ${ended.id.toString(16)}, which is gone\n2 put back, 0 deleted, 0 kept\n0`,
    );
    assert.equal(
      await send(`revert --prefix=other ${flags}`),
      "Error: etcdserver: permission denied\n1",
    );
    client.close();
  });
}

test("quorlet revert completes when its output is closed, and stops when interrupted", async () => {
  await using server = await Cluster.start({ members: 1 });
  const client = connect(server.endpoints);
  const keys = Array.from({ length: 250 }, (_, i) => `app/${i}`);
  const { revision } = (await client.put("other", "1")).header;
  await Promise.all(keys.map((key) => client.put(key, "new")));
  const endpoints = `--endpoints=${server.endpoints.join(",")}`;
  const args = ["revert", endpoints, "--prefix=app/", `--to-revision=${revision}`];

  const interrupted = AbortSignal.abort();
  assert.deepEqual(await ownCtl({ tool: "quorlet", args, interrupted }), {
    code: 5,
    stdout: "",
    stderr: "Error: interrupted\n",
  });
  assert.equal((await client.getAll(range)).count, keys.length);

  let writes = 0;
  const onWrite = (): void => {
    // The first one is the check of the format, which prints nothing.
    if (++writes > 1) throw new Error("the reader has gone");
  };
  await assert.rejects(ownCtl({ tool: "quorlet", args, onWrite }), /the reader has gone/);
  assert.equal((await client.getAll(range)).count, 0);
  client.close();
});

test("a revert is refused only if the memory is nearly full", async (t) => {
  await using server = await Cluster.start({ members: 1 });
  using client = connect(server.endpoints);
  for (let i = 0; i < 10; i++) await client.put(`app/${i}`, new Uint8Array(1 << 20));
  const revision = (await client.delete(range)).header.revision - 1;
  t.mock.method(process, "constrainedMemory", () => 128 << 20);
  let used = { anonymousMiB: 90, mappedMiB: 30 };
  t.mock.method(process.memoryUsage, "rss", () => (used.anonymousMiB + used.mappedMiB) << 20);
  const { readFileSync } = fs;
  t.mock.method(fs, "readFileSync", (...args: Parameters<typeof readFileSync>) =>
    args[0] === "/proc/self/status"
      ? `RssAnon: ${used.anonymousMiB << 10} kB`
      : readFileSync(...args),
  );

  await assert.rejects(client.revert(range, { revision }), { code: StatusCode.resourceExhausted });
  assert.equal((await client.revert({ prefix: "app/0" }, { revision })).put, 1);

  used = { anonymousMiB: 90, mappedMiB: 10 };
  assert.equal((await client.revert(range, { revision, dryRun: true })).put, 9);

  // The program runs a member, whose store is mapped.
  used = { anonymousMiB: 70, mappedMiB: 500 };
  assert.equal((await client.revert(range, { revision })).put, 9);
});

test("quorlet revert keeps its changes outside the heap", async () => {
  await using server = await Cluster.start({ members: 1 });
  using client = connect(server.endpoints);
  const count = 100_000;
  for (let first = 0; first < count; first += 100) {
    const puts = Array.from({ length: 100 }, (_, i) => op.put(`app/${first + i}`, "v".repeat(100)));
    await client
      .txn()
      .then(...puts)
      .commit();
  }
  const { revision } = (await client.delete(range)).header;
  for (const key of ["app/0", "app/54321", "app/99999", "app/absent"]) {
    await client.put(key, "again");
    await client.delete(key);
  }

  const flags = [`--endpoints=${server.endpoints}`, `--only-revision=${revision}`, "--dry-run"];
  const args = ["--max-old-space-size=48", serverEntry, "revert", "--command-timeout=1m", ...flags];
  const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: 1 << 26 });

  const lines = stdout.trimEnd().split("\n");
  assert.equal(lines.length, count + 1);
  assert.match(lines[1] ?? "", /^keep "app\/54321" deleted/);
  assert.match(lines[count] ?? "", /^99997 put back, 0 deleted, 3 kept/);
});

test("quorlet revert reports a skipped key in its exit code", async (t) => {
  await using server = await Cluster.start({ members: 1 });
  const client = connect(server.endpoints);
  const { revision } = (await client.put("app/a", "1")).header;
  await client.put("app/a", "2");
  await client.put("app/b", "2");

  const { commit } = Txn.prototype;
  const afterWrite = async function (this: Txn, options?: CallOptions): Promise<TxnResult> {
    await client.put("app/a", "3");
    return await commit.call(this, options);
  };
  t.mock.method(Txn.prototype, "commit", afterWrite, { times: 1 });

  const endpoints = `--endpoints=${server.endpoints.join(",")}`;
  const args = ["revert", endpoints, "--prefix=app/", `--to-revision=${revision}`];
  assert.deepEqual(await ownCtl({ tool: "quorlet", args }), {
    code: 1,
    stdout: 'keep "app/a" "3", written meanwhile\ndelete "app/b"\n0 put back, 1 deleted, 1 kept\n',
    stderr: "",
  });

  assert.deepEqual(await ownCtl({ tool: "quorlet", args }), {
    code: 0,
    stdout: 'put "app/a" "1"\n1 put back, 0 deleted, 0 kept\n',
    stderr: "",
  });
  client.close();
});

test("quorlet revert fails with the reason when no member responds", async () => {
  const closing = createServer((socket) => socket.destroy());
  closing.listen(0, "127.0.0.1");
  await once(closing, "listening");
  const endpoint = `127.0.0.1:${(closing.address() as AddressInfo).port}`;
  const args = ["revert", "--endpoints", endpoint, "--command-timeout=300ms"];

  try {
    const response = await ownCtl({
      tool: "quorlet",
      args: [...args, "--prefix=app/", "--to-revision=3"],
    });

    assert.equal(response.code, 1);
    assert.match(response.stderr, /^Error: no response from 127\.0\.0\.1:\d+ within 300ms/);
  } finally {
    closing.close();
  }
});

test("quorlet revert rejects a command line that does not specify what to revert", async () => {
  const rows = [
    { args: [], reason: 'required flag(s) "prefix", "to-revision" not set' },
    { args: ["--to-revision=3"], reason: 'required flag(s) "prefix" not set' },
    { args: ["--prefix=a", "--to-revision=0"], reason: "--to-revision must be at least 1, got 0" },
    { args: ["--only-revision=1"], reason: "--only-revision must be at least 2, got 1" },
    {
      args: ["--only-revision=3", "--to-time=1h"],
      reason: "--only-revision and --to-time must not be combined",
    },
    {
      args: ["--prefix=a", "--to-revision=3", "b"],
      reason: "revert takes no arguments, only flags",
    },
  ];

  for (const { args, reason } of rows) {
    const { code, stderr } = await ownCtl({ tool: "quorlet", args: ["revert", ...args] });
    assert.notEqual(code, 0);
    assert.ok(stderr.startsWith(`Error: ${reason}\n`), stderr);
  }
});
