// The dashboard's methods, and how permissions filter their responses.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Prng } from "../../../src/base/prng.ts";
import { op } from "../../../src/client/kv/txn.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import { enableTestUsers } from "../../../src/cluster/testing/users.ts";
import { inspectPath, type Slice } from "../../../src/protocol/inspect/protocol.ts";
import { encodePairRequest } from "../../../src/protocol/proto/authCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { changesPerSampleMax } from "../../../src/server/inspect/activity.ts";
import { itemsMax } from "../../../src/server/inspect/budget.ts";
import { gather, inspect } from "../../../src/ui/live/inspect.ts";
import { pageChannel, sampleOf } from "./pageCalls.ts";

const cluster = await Cluster.start({ members: 1, ui: "write" });
const users = { root: { password: "r" }, ann: { password: "a", read: ["app/a/", "app/c/"] } };
await cluster.asOwner((channel) => enableTestUsers(channel, users));
const client = cluster.client({ user: "root", password: "r" });
const root = pageChannel(cluster, { user: "root", password: "r" });
const ann = pageChannel(cluster, { user: "ann", password: "a" });

after(async () => {
  root.close();
  ann.close();
  await cluster.close();
});

async function all<Item, Cursor>(
  from: Cursor,
  read: (from: Cursor) => Promise<Slice<Item, Cursor>>,
): Promise<readonly Item[]> {
  return (await gather(read, { from, count: Number.POSITIVE_INFINITY })).items;
}

test("key listings match a reference model for all bytes and separators", async () => {
  const random = new Prng(24);
  const draw = (): string =>
    `t${Array.from({ length: random.integer(8) }, () => "ab/\0\xff"[random.integer(5)]).join("")}`;
  const keys = [...new Set(Array.from({ length: 3_000 }, draw))].sort();
  await Promise.all(keys.map((key) => client.put(Buffer.from(key, "latin1"), "")));
  await client.delete({ prefix: "tb" });

  for (const separator of ["/", "", "\xff", "ab"]) {
    for (const withDeleted of [false, true]) {
      const counts = new Map<string, number>();
      for (const key of keys.filter((each) => withDeleted || !each.startsWith("tb"))) {
        const at = separator === "" ? -1 : key.indexOf(separator);
        const name = at < 0 ? key : key.slice(0, at + separator.length);
        counts.set(name, (counts.get(name) ?? 0) + 1);
      }

      const items = await all("" as string, async (from) => {
        const slice = await inspect(root, "List", { prefix: "t", separator, withDeleted, from });
        assert.ok(slice.items.length <= itemsMax);
        return slice;
      });

      assert.deepEqual(
        items.map((item) => [item.key, item.kind === "folder" ? item.count : 1]),
        [...counts],
      );
    }
  }
});

test("a key's history spans all its generations since the last compaction", async () => {
  const first = (await client.put("h", "1")).header.revision;
  await client.put("h", "2");
  await client.put("other", "");
  await client.delete("h");
  await client.put("h", "3");
  const history = async (): Promise<string> => {
    const { items } = await inspect(root, "History", { key: "h", from: 0 });
    return items.map(({ version, readAt }) => `${version}@${readAt - first}`).join(" ");
  };

  assert.equal(await history(), "1@4 0@3 2@1 1@0");

  await client.compact(first + 2);
  assert.equal(await history(), "1@4 0@3 2@2");
});

test("an activity sample contains a bounded number of changes", async () => {
  await client
    .txn()
    .then(...Array.from({ length: 100 }, (_, i) => op.put(`many/${i}`, "")))
    .commit();
  assert.equal((await sampleOf(root)).changes.length, changesPerSampleMax);
});

test("requests that would block the member are rejected", async () => {
  const long = "a".repeat(251);
  const fields = { prefix: "", from: '\\"['.repeat(2_000), inValues: true, withDeleted: false };

  await inspect(root, "Search", { ...fields, text: long.slice(1) });
  await assert.rejects(inspect(root, "Search", { ...fields, text: long }), /at most 250/);
  await assert.rejects(inspect(root, "List", { ...fields, separator: long }), /at most 250/);

  const nested = Buffer.from("[".repeat(2_000) + "]".repeat(2_000));
  await assert.rejects(root.unary(inspectPath("Hello"), nested), /too many JSON elements/);
});

test("a search can examine a single key", async () => {
  for (const key of ["single/a", "single/a\0", "single/b"]) await client.put(key, "");
  const fields = { text: "single", inValues: false, withDeleted: false, isSingleKey: true };

  const found = await inspect(root, "Search", { ...fields, from: "single/a" });
  assert.deepEqual(found, { items: [{ kind: "key", key: "single/a" }] });
  assert.deepEqual(await inspect(root, "Search", { ...fields, from: "single/" }), { items: [] });
  await client.delete({ prefix: "single/" });
});

test("a lease shows fewer keys if they are long", async () => {
  await using lease = await client.lease({ ttl: 600 });
  for (const letter of "xyz") await client.put(letter.repeat(70_000), "", { lease: lease.id });
  const [shown] = (await inspect(root, "Leases", { from: 0 })).items;
  assert.deepEqual(
    { keyCount: shown?.keyCount, shownKeys: shown?.keys.length },
    { keyCount: 3, shownKeys: 1 },
  );
});

test("unauthenticated dashboard calls return no data", async () => {
  using nobody = pageChannel(cluster);
  await assert.rejects(sampleOf(nobody), /user name is empty/);
  for (const name of [
    "List",
    "Search",
    "History",
    "Leases",
    "Queues",
    "Watchers",
    "Users",
    "Harm",
    "Order",
  ] as const) {
    await assert.rejects(inspect(nobody, name, { kind: "mend" }), /user name is empty/, name);
  }
});

test("a user sees no keys outside its permissions", async () => {
  await sampleOf(ann);
  const seen: string[] = [];
  const received = sampleOf(ann, ({ changes }) => {
    seen.push(...changes.map(({ key }) => key));
    return seen.includes("app/c/1");
  });

  const { users: known } = await inspect(ann, "Users", {});
  assert.deepEqual(known, [{ name: "ann", roles: ["ann"] }]);

  for (const key of ["app/a/1", "app/b/1", "app/c/1"]) await client.put(key, "needle");
  assert.equal((await received).isRoot, false);
  assert.deepEqual(seen, ["app/a/1", "app/c/1"]);

  const listed = await inspect(ann, "List", {
    prefix: "",
    separator: "/",
    from: "",
    withDeleted: true,
  });
  assert.deepEqual(listed.items, [{ kind: "folder", key: "app/", count: 2 }]);

  const found = await inspect(ann, "Search", {
    text: "needle",
    inValues: true,
    from: "",
    withDeleted: true,
  });
  assert.deepEqual(
    found.items.map(({ key }) => key),
    seen,
  );

  await assert.rejects(inspect(ann, "History", { key: "app/b/1", from: 0 }), /permission denied/);
  await assert.rejects(inspect(ann, "Order", { kind: "mend" }), /permission denied/);

  for (const name of ["app/a/lock", "app/b/lock"]) {
    await client.lock(name);
    await client.watch(name).ready();
  }
  assert.deepEqual((await inspect(ann, "Queues", { from: 0 })).items, ["app/a/lock"]);
  assert.equal((await inspect(root, "Queues", { from: 0 })).items.length, 2);

  for (const response of [
    await inspect(ann, "Leases", { from: 0 }),
    await inspect(ann, "Watchers", {}),
  ]) {
    assert.match(JSON.stringify(response), /app\/a\/lock/);
    assert.doesNotMatch(JSON.stringify(response), /app\/b|address/);
  }
});

test("a user's activity stream ends when the user is deleted", async () => {
  const ended = assert.rejects(
    sampleOf(ann, () => false),
    /the auth token is no longer valid/,
  );
  await sampleOf(ann);

  const request = encodePairRequest(new Writer(), ["ann", ""]);
  await cluster.asOwner((channel) => channel.unary("/etcdserverpb.Auth/UserDelete", request));
  await ended;
});
