// Applications that are hardened with --frozen-intrinsics can use every entry point.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { promisify } from "node:util";
import { tempDir } from "../../../bench/harness/tempDir.ts";

const run = async (program: string): Promise<string> => {
  const flags = ["--frozen-intrinsics", "--no-warnings", "--input-type=module", "--eval", program];
  return (await promisify(execFile)(process.execPath, flags, { timeout: 120_000 })).stdout;
};

test("every entry point loads, with import and with require", async () => {
  const { exports } = JSON.parse(readFileSync("package.json", "utf8"));
  const names = Object.keys(exports).filter((name) => !/\*|\.json$/.test(name));

  await run(`
    import { createRequire } from "node:module";
    for (const name of ${JSON.stringify(names)}) {
      await import("quorlet" + name.slice(1));
      createRequire(process.cwd() + "/")("quorlet" + name.slice(1));
    }`);
});

test("an embedded cluster serves the typed client and JSON", async () => {
  const output = await run(`
    import { Cluster, connect } from "quorlet";
    const cluster = await Cluster.start({ members: 1, clientPorts: [0] });
    const client = connect(cluster.endpoints[0]);
    await client.put("a", "b");
    await client.get("a", { revision: 99 }).catch((error) => console.log(error.message));

    const url = "http://" + cluster.endpoints[0] + "/v3/kv/put";
    console.log((await fetch(url, { method: "POST", body: "{" })).status);
    client.close();
    await cluster.close();`);

  assert.match(output, /future revision\n400\n/);
});

test("a cluster with TLS and a data directory works", async () => {
  const output = await run(`
    import { Cluster, connect } from "quorlet";
    const dataDir = ${JSON.stringify(tempDir())};
    const options = { members: 1, clientPorts: [0], tls: "self-signed" };
    const cluster = await Cluster.start({ ...options, dataDir });
    const client = connect(cluster.endpoints.map((one) => "https://" + one), { tls: { ca: cluster.ca } });
    await client.put("a", "b");
    console.log(Buffer.from((await client.get("a")).value).toString());
    client.close();
    await cluster.close();`);

  assert.equal(output, "b\n");
});
