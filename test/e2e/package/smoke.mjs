// Checks the built package on any platform and runtime: disk storage, failover and the network client.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Cluster, connect } from "quorlet";

const dataDir = mkdtempSync(join(tmpdir(), "quorlet-smoke-"));
const cluster = await Cluster.start({ members: 3, dataDir });
const client = connect(cluster.endpoints, { retryForMs: 30_000 });
try {
await client.withLock("job", () => client.put("key", "1"));
await client.maintenance.defragment({ timeoutMs: 30_000 });
const leader = await cluster.leader();
await leader.kill();
await client.put("key", "2", { repeatable: true });
await leader.restart();
assert.deepEqual([...new Set((await client.history("key")).map(({ pair }) => pair.text()))], ["1", "2"]);
} finally {
client.close();
await cluster.close();
rmSync(dataDir, { recursive: true });
}
console.log("smoke test passed");
