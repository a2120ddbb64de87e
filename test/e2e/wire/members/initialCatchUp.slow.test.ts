// Clients poll a member from before its start. Their first successful response has the cluster's
// data.
import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { initialClusterFlag, type MemberProcess } from "../../../../bench/harness/memberProcess.ts";
import { freePorts } from "../../../../bench/harness/ports.ts";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { connect } from "../../../../src/client/connect.ts";
import { ownCtl } from "../../../cli/testEnvironment.ts";
import { numberOf, parseMetrics } from "../../../support/metricsPage.ts";
import { retryTransient } from "../../../support/turns.ts";
import { addMember, createHosts, fetchPage, runCommand, succeed } from "./growingCluster.ts";

const value = "written-long-ago";
/** The log is compacted only behind entries that are durable in the store. */
const batchesUntilCompaction = 6;
const key = Buffer.from("setting").toString("base64");

/** The read calls that need no quorum, as JSON requests. */
const localReads = {
  "kv/range": { key, serializable: true },
  "kv/txn": { success: [{ request_range: { key, serializable: true } }] },
  watch: { create_request: { key } },
  "lease/leases": {},
  "maintenance/status": {},
  "maintenance/hash": {},
  "maintenance/hashkv": {},
};

/** @returns the revision in the first successful response. */
function pollJson(host: MemberProcess, path: string, request: object): Promise<number> {
  return retryTransient(async () => {
    const body = JSON.stringify(request);
    const response = await fetch(`http://${host.endpoint}/v3/${path}`, { method: "POST", body });
    let text = "";
    for await (const chunk of response.body ?? []) {
      text += Buffer.from(chunk);
      const [, revision] = /"revision":"(\d+)"/.exec(text) ?? [];
      if (revision !== undefined) return Number(revision);
    }
    return assert.fail(text);
  }, path);
}

/** Polls over gRPC, JSON and the typed client's WebSocket. */
async function expectData(host: MemberProcess): Promise<void> {
  const file = join(tempDir(), "backup.db");
  await using client = connect(`ws://${host.endpoint}`);

  const [revisions, read, status, typed] = await Promise.all([
    Promise.all(Object.entries(localReads).map(([path, body]) => pollJson(host, path, body))),
    succeed(host, "get", "setting", "--consistency=s"),
    succeed(host, "endpoint", "status", "--write-out=json"),
    retryTransient(() => client.get("setting", { serializable: true }), "the typed client"),
    succeed(host, "snapshot", "save", file, "--allow-stale"),
  ]);

  assert.ok(Math.min(...revisions) > 1, `${revisions}`);
  assert.equal(read, `setting\n${value}\n`);
  assert.ok(JSON.parse(status)[0].Status.header.revision > 1, status);
  assert.notEqual(typed, undefined);
  assert.ok(readFileSync(file).includes(value));
}

function deleteStore(host: MemberProcess): void {
  const paths = readdirSync(host.dataDir, { recursive: true, encoding: "utf8" });
  const store = paths.find((path) => path.endsWith(".mdb")) ?? assert.fail(`${paths}`);
  rmSync(join(host.dataDir, store));
}

/** Starts a member that has no quorum twice, and leaves it running. */
async function expectWait(
  host: MemberProcess,
  args: readonly string[],
  reason: RegExp,
): Promise<void> {
  for (let starts = 0; starts < 2; starts++) {
    await host.kill();
    host.launch(args);
    await host.says(reason);

    assert.equal(await fetchPage(host, "/livez"), "ok\n");
    assert.match(await fetchPage(host, "/version"), /etcdserver/);
    assert.match(await fetchPage(host, "/metrics"), /^etcd_server_has_leader 0$/m);
    assert.match(await fetchPage(host, "/readyz"), reason);
  }

  const { code, stdout } = await runCommand(host, "doctor");
  assert.equal(code, 1);
  assert.match(stdout.replace(/\s+/g, " "), reason);
}

test("an added member responds only with the data, and does so without a quorum after a restart", async (t) => {
  const [first, second] = await createHosts(t);
  await first.run([...first.serverFlags, initialClusterFlag([first])]);
  await succeed(first, "put", "setting", value);

  const args = await addMember(second, [first]);
  await Promise.all([expectData(second), second.run(args)]);

  await succeed(second, "put", "later", "value");
  await Promise.all([first.kill(), second.kill()]);
  second.launch(args);
  assert.equal(await succeed(second, "get", "setting", "--consistency=s"), `setting\n${value}\n`);
  await succeed(second, "snapshot", "save", join(tempDir(), "backup.db"), "--allow-stale");

  // The log alone does not show that its last write was committed.
  await first.run();
  await succeed(second, "put", "last", "value");
  await Promise.all([first.kill(), second.kill()]);
  deleteStore(second);
  second.launch(args);
  await second.says(/until a leader has repaired its store/);
  const [last] = await Promise.all([
    succeed(second, "get", "last", "--consistency=s"),
    first.run(),
  ]);
  assert.equal(last, "last\nvalue\n");
});

test("a late initial member, and one that has lost its store, wait for a leader across restarts", async (t) => {
  const hosts = await createHosts(t, ["--snapshot-count=4", "--snapshot-catchup-entries=2"]);
  const [first, second, third] = hosts;
  const args = (host: MemberProcess): string[] => [...host.serverFlags, initialClusterFlag(hosts)];
  const startOthers = (): Promise<unknown> =>
    Promise.all([first, second].map((host) => host.run(args(host))));
  const startThirdFirst = async (reason: RegExp): Promise<void> => {
    await expectWait(third, args(third), reason);
    await startOthers();
  };

  await startOthers();
  for (const host of [first, second]) {
    // The third member must receive a snapshot, so that its own log cannot rebuild its store.
    await retryTransient(async () => {
      await succeed(host, "put", "setting", value);
      const metrics = parseMetrics(await fetchPage(host, "/metrics"));
      const batches = numberOf(metrics, "etcd_disk_backend_commit_duration_seconds_count") ?? 0;
      assert.ok(batches >= batchesUntilCompaction);
    }, "the compaction of the log");
  }
  await Promise.all([first.stop(), second.stop()]);
  await Promise.all([
    expectData(third),
    startThirdFirst(/until it has received the cluster's data/),
  ]);

  await Promise.all(hosts.map((host) => host.kill()));
  deleteStore(third);
  await Promise.all([expectData(third), startThirdFirst(/until a leader has repaired its store/)]);
});

test("doctor fails for a waiting endpoint beside a healthy cluster that does not list it", async (t) => {
  const [first, second] = await createHosts(t);
  second.launch([...second.serverFlags, initialClusterFlag([first, second])]);
  await first.run([...first.serverFlags, initialClusterFlag([first])]);
  await second.says(/until it has received the cluster's data/);

  const args = ["doctor", `--endpoints=${first.endpoint},${second.endpoint}`];
  const { code, stdout } = await ownCtl({ tool: "quorlet", args });

  assert.equal(code, 1);
  assert.ok(stdout.includes(`Problem: ${second.endpoint} is serving no clients`), stdout);
});

test("before the first quorum, etcd's liveness probe passes only on the metrics port", async (t) => {
  const [metricsPort] = await freePorts(1);
  const metricsUrl = `http://127.0.0.1:${metricsPort}`;
  const hosts = await createHosts(t, [`--listen-metrics-urls=${metricsUrl}`]);
  const [first] = hosts;
  const probe = "/health?serializable=true";

  first.launch([...first.serverFlags, initialClusterFlag(hosts)]);
  const onMetricsPort = await retryTransient(() => fetch(metricsUrl + probe), "the metrics port");

  assert.match(await onMetricsPort.text(), /"health":"true"/);
  assert.match(await fetchPage(first, probe), /WAITING/);
});
