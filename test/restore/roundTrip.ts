// npm run test:move [-- KEYS]: migrates three killed etcd members to Quorlet, and back through a
// snapshot. Every member must return the same data.
import assert from "node:assert/strict";
import { ownCtl } from "../cli/testEnvironment.ts";
import { Etcd, findEtcdRelease } from "../support/servers/etcd.ts";
import { contentOf, moveFrom, UserSession } from "./movedCluster.ts";

const keyCount = Number(process.argv[2] ?? 1_000_000);
const keysPerTxn = 125;
const leaseCount = 1_000;
const callers = 8;
const flags = ["--election-timeout=5000", "--backend-batch-interval=10m"];

const release = findEtcdRelease("3.5");
const binary = release.binary ?? assert.fail(`${release.skip}`);
await using source = await Etcd.start({ binary, members: 3, flags });
await timed("fill etcd", () => fill(source.endpoints[0] ?? ""));
const before = await agreedContent(source.endpoints);
await source.kill9();

const directories = source.endpoints.map((_, i) => source.dataDir(i));
await using moved = await timed("move to Quorlet", () => moveFrom(directories));
console.log(moved.output.match(/replaying entries \d+ to \d+/g));
assert.deepEqual(await agreedContent(moved.endpoints), before);
const [endpoint = ""] = moved.endpoints;
using ann = new UserSession(endpoint);
await ann.logIn("ann");
await ann.put("a write to Quorlet");
const after = await agreedContent([endpoint]);

await using back = await timed("move back to etcd", async () => {
  const snapshot = `${directories[0]}.db`;
  const args = [`--endpoints=${endpoint}`, "--user=root:root", "snapshot", "save", snapshot];
  const { code, stderr } = await ownCtl({ args });
  assert.equal(code, 0, stderr);
  return Etcd.start({ binary, members: 3, flags, snapshot });
});
assert.deepEqual(await agreedContent(back.endpoints), after);
console.log("ranges, revisions, HashKV, leases and users are equal in both directions");

async function fill(member: string): Promise<void> {
  using root = new UserSession(member);
  const keyOf = (n: number): string => `key/${`${n}`.padStart(9, "0")}`;
  for (let ID = 1; ID <= leaseCount; ID++) await root.call("Lease/LeaseGrant", { ID, TTL: 9000 });
  let next = 0;
  const putAll = async (): Promise<void> => {
    while (next < keyCount) {
      const success = Array.from({ length: keysPerTxn }, () => {
        const n = next++;
        const lease = n % 100 === 0 ? 1 + ((n / 100) % leaseCount) : 0;
        return {
          request_put: { key: Buffer.from(keyOf(n)), value: Buffer.alloc(100, `${n}`), lease },
        };
      });
      await root.call("KV/Txn", { success });
    }
  };
  await Promise.all(Array.from({ length: callers }, putAll));
  await root.enableUsers();
  for (let n = 0; n < 200; n++) await root.put(keyOf(n));
  await root.call("KV/Compact", { revision: next / keysPerTxn + 100, physical: true });
  for (let n = 0; n < 200; n++) {
    await root.call("KV/DeleteRange", { key: Buffer.from(keyOf(2 * n)) });
    await root.put(`late/${n}`);
  }
}

async function agreedContent(endpoints: readonly string[]): Promise<unknown> {
  const [first, ...others] = await Promise.all(endpoints.map(contentOf));
  for (const other of others) assert.deepEqual(other, first);
  console.log(JSON.stringify({ ...first, rights: undefined }));
  return first;
}

async function timed<T>(what: string, work: () => Promise<T>): Promise<T> {
  const startMs = performance.now();
  const result = await work();
  console.log(`${what}: ${Math.round((performance.now() - startMs) / 1000)} s`);
  return result;
}
