// An ordinary client that writes 20 times a second, and prints its latency when it is stopped.
import { setTimeout as sleep } from "node:timers/promises";
import { connectFromEnv } from "../../../src/client.ts";

const client = connectFromEnv();
await client.put("key", "value");
let isStopped = false;
process.on("SIGTERM", () => {
  isStopped = true;
});
process.stdout.write("connected\n");
const times: number[] = [];
let failures = 0;
for (; !isStopped; await sleep(50)) {
  const startMs = performance.now();
  await client.put("key", "value").catch(() => failures++);
  times.push(performance.now() - startMs);
}
times.sort((a, b) => a - b);
const at = (share: number): string =>
  `${times[Math.floor(share * (times.length - 1))]?.toFixed(0)} ms`;
process.stdout.write(
  `${times.length} puts, ${failures} failed, median ${at(0.5)}, p99 ${at(0.99)}, longest ${at(1)}\n`,
);
process.exit(0);
