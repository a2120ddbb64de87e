// Writes, watches and holds a lease with Quorlet's client, as load.go does with etcd's.
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "quorlet";

const attemptsMax = 100_000;
const failuresMax = 20;
const [caFile, certFile, keyFile] = ["ca.crt", "client.crt", "client.key"].map(
  (name) => `/credentials/${name}`,
);
const client = connect(process.argv[2], { tls: { caFile, certFile, keyFile } });
const retries = process.argv[3] === "true" && { retryForMs: 5_000, repeatable: true };
const key = "/app/typed";
const lease = await client.lease({ ttl: 10 });
await client.put(`${key}-lease`, "", { lease: lease.id });
const watch = client.watch(key);
await watch.ready();
const seen = new Set();
let missedEvents = 0;
let last = 0;
void (async () => {
  for await (const { pair } of watch) {
    if (pair.modRevision <= last) missedEvents++;
    last = pair.modRevision;
    seen.add(Number(pair.text()));
  }
})();

console.log("started");
const acknowledged = [];
const report = { client: "Quorlet's client", failures: [], slowestMs: 0, slowestAt: "" };
for (let n = 0; n < attemptsMax && !existsSync("/tmp/stop"); n++) {
  const [at, startMs] = [new Date().toISOString(), performance.now()];
  try {
    await client.put(key, `${n}`, { timeoutMs: 5_000, ...retries });
    acknowledged.push(n);
  } catch (error) {
    if (report.failures.length < failuresMax) report.failures.push(`${at} ${error}`);
  }
  const tookMs = Math.round(performance.now() - startMs);
  if (tookMs > report.slowestMs) Object.assign(report, { slowestMs: tookMs, slowestAt: at });
  await sleep(20);
}
for (let i = 0; i < 300 && !seen.has(acknowledged.at(-1)); i++) await sleep(100);
missedEvents += acknowledged.filter((n) => !seen.has(n)).length;
const hasLease = !lease.lost.aborted && (await client.get(`${key}-lease`)) !== undefined;
const writes = acknowledged.length;
console.log(`report ${JSON.stringify({ ...report, writes, missedEvents, hasLease })}`);
process.exit();
