// The server and `dev` as processes: shared flags have the same effect, and SIGUSR1 reopens logs.
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { WebSocket } from "ws";
import { Child } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { serverEntry } from "../../support/paths.ts";

const timeout = 120_000;
const folder = tempDir();

const anyPort = {
  dev: ["--members=1", "--client-ports=0"],
  serve: ["listen-peer", "listen-client", "advertise-client"].map(
    (flag) => `--${flag}-urls=http://127.0.0.1:0`,
  ),
};

async function start(t: TestContext, command: "dev" | "serve", flags: readonly string[]) {
  const dataDir = `--data-dir=${mkdtempSync(join(folder, "data-"))}`;
  const args = ["--inspect-port=0", serverEntry, command, dataDir, ...anyPort[command], ...flags];
  const child = new Child({ command: process.execPath, args });
  t.after(() => child.stop());
  const [, endpoint] = await child.line({ pattern: /^ready \w+=(.*)/, timeoutMs: timeout });

  const post = async (path: string, body: object): Promise<string> => {
    const request = { method: "POST", body: JSON.stringify(body) };
    return (await fetch(`http://${endpoint}/v3/${path}`, request)).text();
  };
  return { child, endpoint, post };
}

for (const command of ["dev", "serve"] as const) {
  test(`${command} applies --cors, --host-whitelist and the request limits`, {
    timeout,
  }, async (t) => {
    const page = "http://page.example";
    const flags = [
      "--cors",
      page,
      "--max-txn-ops=1",
      "--max-request-bytes=200",
      "--host-whitelist=127.0.0.1",
    ];
    const { child, endpoint, post } = await start(t, command, flags);
    process.kill(child.pid, "SIGUSR1");

    for (const origin of [page, "http://other.example"]) {
      const socket = new WebSocket(`ws://${endpoint}/v1/ws`, { origin });
      const served = once(socket, "message").then(() => ["served"]);
      const [outcome] = await Promise.race([served, once(socket, "close")]);
      socket.terminate();
      assert.equal(outcome, origin === page ? "served" : 1008);

      const { headers } = await fetch(`http://${endpoint}/version`, { headers: { origin } });
      assert.equal(headers.get("access-control-allow-origin"), origin === page ? page : null);

      const put = { method: "POST", headers: { origin }, body: '{"key":"YQ=="}' };
      const { status } = await fetch(`http://${endpoint}/v3/kv/put`, put);
      assert.equal(status, origin === page ? 200 : 403);
    }

    assert.match(await post("kv/range", { key: "YQ==" }), /"version":"1"/);

    const rebound = new WebSocket(`ws://${endpoint}/v1/ws`, { headers: { host: "other.example" } });
    assert.match(`${await once(rebound, "error")}`, /421/);

    const get = { request_range: { key: "YQ==" } };
    assert.match(await post("kv/txn", { success: [get, get] }), /too many operations/);
    assert.match(await post("kv/put", { key: "AAAA".repeat(100) }), /request is too large/);

    await child.stop();
    assert.doesNotMatch(child.output, /Debugger/);
  });
}

test("SIGUSR1 reopens the log and the access log", { timeout }, async (t) => {
  const log = join(folder, "log");
  const access = join(folder, "access");
  const { child, post } = await start(t, "serve", ["--log-outputs", log, "--access-log", access]);
  const putUntil = async (isDone: () => boolean): Promise<void> => {
    while (!isDone()) {
      await post("kv/put", { key: Buffer.from("a\x9b").toString("base64") });
      await pause(20, undefined, { signal: t.signal });
    }
  };
  const read = (file: string): string => (existsSync(file) ? readFileSync(file, "utf8") : "");

  await putUntil(() => read(log) !== "" && read(access) !== "");

  for (const file of [log, access]) renameSync(file, `${file}.1`);
  process.kill(child.pid, "SIGUSR1");
  await putUntil(() => existsSync(log) && read(access) !== "");

  assert.match(read(access), /"a\\u009b"/);
});

test("an embedded cluster installs no signal handlers", async () => {
  const counts = (): readonly number[] =>
    ["SIGUSR1", "SIGHUP", "SIGINT", "SIGTERM"].map((name) => process.listenerCount(name));
  const before = counts();
  await using _cluster = await Cluster.start({ members: 1 });
  assert.deepEqual(counts(), before);
});
