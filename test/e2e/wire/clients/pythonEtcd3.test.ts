// Debian's python3-etcd3 against three members: keys, transactions, watches, leases and locks.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster } from "../../../../src/cluster/cluster.ts";
import { findPython, noPythonReason, runPython } from "../../../support/clients/pythonEtcd3.ts";

const found = findPython();
const options = { skip: found === undefined && noPythonReason };

let cluster: Cluster;
before(async () => {
  if (found !== undefined) cluster = await Cluster.start({ members: 3 });
});
after(() => cluster?.close());

const run = (script: string): Promise<readonly string[]> =>
  runPython(found ?? "", cluster.endpoints[1] ?? "", script);

test("python3-etcd3 can use keys, prefixes and compare-and-swap", options, async () => {
  const lines = await run(`
client.put("py/a", "1")
client.put("py/b", "2")
print("get", client.get("py/a")[0].decode())
descending = client.get_prefix("py/", sort_order="descend")
print("prefix", [meta.key.decode() + "=" + value.decode() for value, meta in descending])
print("replace", client.replace("py/a", "1", "3"))
print("replace again", client.replace("py/a", "1", "4"))
print("create existing", client.put_if_not_exists("py/a", "5"))
print("delete", client.delete("py/b"))
print("get deleted", client.get("py/b")[0])
print("delete prefix", client.delete_prefix("py/").deleted)
`);

  assert.deepEqual(lines, [
    "get 1",
    "prefix ['py/b=2', 'py/a=1']",
    "replace True",
    "replace again False",
    "create existing False",
    "delete True",
    "get deleted None",
    "delete prefix 1",
  ]);
});

test("python3-etcd3 transactions take the success or the failure branch", options, async () => {
  const lines = await run(`
t = client.transactions
def swap():
    return client.transaction(
        compare=[t.value("txn") == "old", t.version("txn") > 0],
        success=[t.put("txn", "new"), t.get("txn")],
        failure=[t.put("txn", "old")])
succeeded, _ = swap()
print("first", succeeded)
succeeded, (_, pairs) = swap()
value, _ = pairs[0]
print("second", succeeded, value.decode())
`);

  assert.deepEqual(lines, ["first False", "second True new"]);
});

test(
  "python3-etcd3 watches support callbacks, iteration, past revisions and cancellation",
  options,
  async () => {
    const lines = await run(`
seen, done = [], threading.Event()
def heard(response):
    for event in response.events:
        seen.append(type(event).__name__ + " " + event.key.decode())
    if len(seen) >= 3: done.set()
id = client.add_watch_prefix_callback("w/", heard)
client.put("w/a", "1")
client.put("other", "")
client.put("w/b", "2")
client.delete("w/a")
assert done.wait(30)
client.cancel_watch(id)
print(seen)

revision = client.get("w/b")[1].mod_revision
events, cancel = client.watch("w/b", start_revision=revision)
print(next(events).value.decode())
cancel()

client.compact(revision)
events, cancel = client.watch("w/b", start_revision=1)
try: next(events)
except etcd3.exceptions.RevisionCompactedError as e: print("compacted", e.compacted_revision == revision)
`);

    assert.deepEqual(lines, [
      "['PutEvent w/a', 'PutEvent w/b', 'DeleteEvent w/a']",
      "2",
      "compacted True",
    ]);
  },
);

test(
  "python3-etcd3 can refresh a lease, read its TTL and revoke it with its keys",
  options,
  async () => {
    const lines = await run(`
lease = client.lease(30)
client.put("leased", "v", lease=lease)
print("granted", lease.granted_ttl)
print("remaining in range", 0 < lease.remaining_ttl <= 30)
print("keys", lease.keys)
print("refreshed", [response.TTL for response in lease.refresh()])
print("attached", client.get("leased")[1].lease_id == lease.id)
lease.revoke()
print("after revoke", client.get("leased")[0])
`);

    assert.deepEqual(lines, [
      "granted 30",
      "remaining in range True",
      "keys [b'leased']",
      "refreshed [30]",
      "attached True",
      "after revoke None",
    ]);
  },
);

test(
  "python3-etcd3 locks have one holder at a time, and pass to the next on release",
  options,
  async () => {
    // The waiting of its `acquire` does not fit the tenacity that Debian ships, and throws
    // TypeError.
    const lines = await run(`
first, second = client.lock("door", ttl=30), client.lock("door", ttl=30)
print("first acquires", first.acquire(timeout=10), "holds", first.is_acquired())
try: print(second.acquire(timeout=1))
except TypeError: print("second would wait")
print("second holds", second.is_acquired())
print("first releases", first.release(), "holds", first.is_acquired())
print("second acquires", second.acquire(timeout=10), "holds", second.is_acquired())
print("second releases", second.release())
`);

    assert.deepEqual(lines, [
      "first acquires True holds True",
      "second would wait",
      "second holds False",
      "first releases True holds False",
      "second acquires True holds True",
      "second releases True",
    ]);
  },
);
