// SIGTERM while requests are in progress, on every client protocol.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { connect } from "../../../src/quorlet.ts";
import { KvClient } from "../../support/kvClient.ts";
import { turnsUntil } from "../../support/turns.ts";

/** Longer than a connection without open requests is kept. */
const delayMs = 1_500;
const body = JSON.stringify({ key: btoa("json"), value: btoa("v") });
const metricsOf = async (endpoint: string): Promise<string> =>
  (await fetch(`http://${endpoint}/metrics`)).text();

/** SIGSTOP takes effect only when the process is next scheduled. Linux reports when it has. */
async function suspend(pid: number): Promise<void> {
  process.kill(pid, "SIGSTOP");
  if (process.platform !== "linux") return;
  await turnsUntil(
    () => /^State:\s+T/m.test(readFileSync(`/proc/${pid}/status`, "utf8")),
    "the process is stopped",
  );
}

test("a follower finishes its open writes before it exits", {
  timeout: 120_000,
  skip: process.platform === "win32",
}, async (t) => {
  await using cluster = await ProcessCluster.start({
    members: 2,
    flags: ["--election-timeout=4000"],
  });
  const leader = /^etcd_server_is_leader 1/m.test(await metricsOf(cluster.endpoint)) ? 0 : 1;
  const { endpoint, child } = cluster.member(1 - leader);
  const grpc = new KvClient(endpoint);
  const typed = connect(`ws://${endpoint}`);
  t.after(() => Promise.all([grpc.close(), typed.close()]));
  await Promise.all([grpc.put("up", "v"), typed.put("up", "v")]);
  assert.match(
    await metricsOf(endpoint),
    /^quorlet_peer_link_state\{peer="\w+",state="direct"\} 1/m,
  );

  await suspend(cluster.pid(leader));
  const writes = Promise.all([
    fetch(`http://${endpoint}/v3/kv/put`, { method: "POST", body }),
    grpc.put("grpc", "v"),
    typed.put("typed", "v"),
  ]);
  while (!/^etcd_server_proposals_pending [3-9]/m.test(await metricsOf(endpoint))) await sleep(20);
  const stopped = cluster.stop(1 - leader);
  await sleep(delayMs);
  process.kill(cluster.pid(leader), "SIGCONT");
  const [response] = await writes;
  assert.equal(response.status, 200);
  await stopped;
  assert.equal(child?.ending, "ended with 0");
  assert.doesNotMatch(cluster.output, /shutdown timeout/);
});

test("threads keep their quorum for a slow upload, but do not wait for locks", {
  timeout: 120_000,
  skip: process.platform === "win32",
}, async () => {
  await using cluster = await ProcessCluster.start({ threads: true, flags: ["--memory"] });
  const url = `http://${cluster.endpoint}/v3`;
  const post = (path: string, fields: object) =>
    fetch(`${url}/${path}`, { method: "POST", body: JSON.stringify(fields) });
  for (const id of [1, 2]) await post("lease/grant", { ID: id, TTL: 600 });
  await post("lock/lock", { name: btoa("lock"), lease: 1 });
  const isLocked = post("lock/lock", { name: btoa("lock"), lease: 2 }).then(
    ({ ok }) => ok,
    () => false,
  );
  const upload = request(`${url}/kv/put`, { method: "POST", agent: false });
  const responded = once(upload, "response");
  upload.write(body.slice(0, 5));
  const started = /^grpc_server_started_total\{grpc_method="Put".* 1$/m;
  while (!started.test(await metricsOf(cluster.endpoint))) await sleep(20);
  const stopped = cluster.stop();
  await sleep(delayMs);
  upload.end(body.slice(5));
  const [response] = await responded;
  assert.equal(response.resume().statusCode, 200);
  await stopped;
  assert.equal(await isLocked, false);
  assert.doesNotMatch(cluster.output, /shutdown timeout/);
});
