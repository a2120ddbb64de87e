// Clients of `quorlet dev --seed` wait until its keys are written.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { devConfig } from "../../../src/launch/dev/dev.ts";
import { startDevCluster } from "../../../src/launch/dev/devCluster.ts";
import { Cluster, connect } from "../../../src/quorlet.ts";
import { retryTransient } from "../../support/turns.ts";

test("until the seed is written, clients wait and only /livez passes", async () => {
  await using cluster = await Cluster.start({ members: 1, awaitsSeed: true });
  const [endpoint = ""] = cluster.endpoints;
  await using client = connect(endpoint);
  const read = client.get("port", { timeoutMs: 60_000, retryForMs: 60_000 });

  // A thread that restarts meanwhile waits too.
  for (const restarts of [false, true]) {
    if (restarts) await cluster.member(0).kill();
    if (restarts) await cluster.member(0).restart();
    assert.equal((await fetch(`http://${endpoint}/livez`)).status, 200);
    assert.equal((await fetch(`http://${endpoint}/readyz`)).status, 503);
    await retryTransient(async () => {
      const health = await fetch(`http://${endpoint}/health`);
      assert.equal(health.status, 503);
      assert.match(await health.text(), /WAITING: .*--seed/);
    }, "/health names the seed");
  }

  await cluster.client({ retryForMs: 60_000 }).put("port", "8080");
  cluster.markSeeded();
  assert.equal((await read)?.text(), "8080");

  await cluster.member(0).kill();
  await cluster.member(0).restart();
  const afterRestart = await client.get("port", { timeoutMs: 60_000, retryForMs: 60_000 });
  assert.equal(afterRestart?.text(), "8080");
});

test("a client's default never replaces a seeded value, and a restart adds only missing keys", async () => {
  const file = join(tempDir(), "seed.yaml");
  const [port] = await freePorts(1);
  const flags = ["--members=1", `--client-ports=${port}`, "--data-dir", tempDir(), "--seed", file];
  const { scenario, warnings: _, ...config } = devConfig(flags);

  /** @returns the report of the seed, and the last key after a client has tried to create it. */
  async function start(keyCount: number, value: string): Promise<readonly unknown[]> {
    writeFileSync(file, Array.from({ length: keyCount }, (_, i) => `k${i}: ${value}\n`).join(""));
    const lastKey = `k${keyCount - 1}`;
    const body = JSON.stringify({
      compare: [{ key: lastKey, target: "VERSION", version: 0 }],
      success: [{ request_put: { key: lastKey, value: "default" } }],
    });
    const url = `http://127.0.0.1:${port}/v3/kv/txn?encoding=utf8`;
    const setDefault = retryTransient(
      async () => assert.ok((await fetch(url, { method: "POST", body })).ok),
      "the client is served",
    );

    let report = "";
    const options = { ...config, signal: new AbortController().signal };
    await using cluster = await startDevCluster(options, scenario, (line) => {
      report = line.replace(/^.*: /, "");
    });
    await setDefault;
    return [report, (await cluster.client().get(lastKey))?.text()];
  }

  assert.deepEqual(await start(2000, "first"), ["2000 written, 0 skipped.", "first"]);
  assert.deepEqual(await start(2000, "second"), ["0 written, 2000 skipped.", "first"]);
  assert.deepEqual(await start(2001, "third"), ["1 written, 2000 skipped.", "third"]);
});
