// SIGTERM while requests are in progress, on every client protocol.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { type AddressInfo, connect as connectTcp, createServer } from "node:net";
import { buffer, text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { WebSocket } from "ws";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { connect } from "../../../../src/quorlet.ts";
import { KvClient } from "../../../support/clients/kvClient.ts";
import { turnsUntil } from "../../../support/turns.ts";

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
  skip: process.platform === "win32" && "needs POSIX signals",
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

test("a threaded cluster that shuts down completes a slow upload, but does not wait for locks", {
  timeout: 120_000,
  skip: process.platform === "win32" && "needs POSIX signals",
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

/** A relay for one client, which stops reading from the member when a long response has begun. */
async function slowLink(t: TestContext, endpoint: string, resumed: Promise<unknown>) {
  const [host = "", port] = endpoint.split(":");
  const server = createServer((client) => {
    const member = connectTcp(Number(port), host);
    client.on("error", () => member.destroy()).pipe(member);
    member.on("error", () => client.destroy()).on("end", () => client.end());
    let isStalled = false;
    member.on("data", (chunk) => {
      client.write(chunk);
      if (isStalled || member.bytesRead < 20_000) return;
      isStalled = true;
      member.pause();
      server.emit("stalled");
      void resumed.then(() => member.resume());
    });
  }).listen(0, host);
  t.after(() => server.close());
  await once(server, "listening");
  const address = `${host}:${(server.address() as AddressInfo).port}`;
  return { address, stalled: once(server, "stalled") };
}

/** Each reads the keys from "k" to `end`, and returns the length of a complete response. */
const readers: Record<string, (address: string, end: string) => Promise<number>> = {
  grpc: (address, end) => readGrpc(address, end, 65_535),
  "grpc with a large window": (address, end) => readGrpc(address, end, 1 << 30),
  async json(address, end) {
    const call = request(`http://${address}/v3/kv/range`, { method: "POST" }).end(rangeOf(end));
    return (await text((await once(call, "response"))[0])).length;
  },
  async "json over a WebSocket"(address, end) {
    const socket = new WebSocket(`ws://${address}/v3/kv/range`);
    await once(socket, "open");
    socket.send(rangeOf(end));
    // A socket that the member has closed responds with a reset, and discards its output.
    const pings = setInterval(() => socket.ping(), 100);
    const [message] = await Promise.race([once(socket, "message"), once(socket, "close")]);
    clearInterval(pings);
    return message.length;
  },
  async typed(address, end) {
    await using client = connect(`ws://${address}`);
    const { pairs } = await client.getAll({ from: "k", to: end });
    return pairs.reduce((sum, { value }) => sum + value.length, 0);
  },
};

const rangeOf = (end: string): string => JSON.stringify({ key: btoa("k"), range_end: btoa(end) });

async function readGrpc(address: string, end: string, windowBytes: number): Promise<number> {
  const settings = { initialWindowSize: windowBytes };
  const session = connectHttp2(`http://${address}`, { settings }).on("error", () => {});
  await once(session, "connect");
  session.setLocalWindowSize(windowBytes);
  const call = session.request({
    ":method": "POST",
    ":path": "/etcdserverpb.KV/Range",
    "content-type": "application/grpc",
  });
  call.end(Buffer.from(`\0\0\0\0\x07\n\x01k\x12\x02${end}`));
  let status: unknown;
  call.on("trailers", (fields) => {
    status = fields["grpc-status"];
  });
  const { length } = await buffer(call);
  return status === "0" ? length : 0;
}

// The shutdown of a threaded cluster has a fixed limit, within which a busy machine cannot send the
// responses of all protocols. Each protocol therefore gets its own cluster.
const shutdowns = [
  { threads: false, protocols: "all protocols", selected: readers },
  ...Object.entries(readers).map(([name, read]) => ({
    threads: true,
    protocols: name,
    selected: { [name]: read },
  })),
];

for (const { threads, protocols, selected } of shutdowns) {
  const server = threads ? "a threaded cluster" : "a member";

  test(`on shutdown, ${server} finishes responses to slow readers: ${protocols}`, {
    timeout: 120_000,
    skip: process.platform === "win32" && "needs POSIX signals",
  }, async (t) => {
    // The election timeout extends the bound of the shutdown, for a busy machine.
    await using cluster = await ProcessCluster.start(
      threads
        ? { members: 1, threads, flags: ["--memory"] }
        : { members: 1, flags: ["--election-timeout=4000"] },
    );
    const writer = new KvClient(cluster.endpoint);
    for (let i = 0; i < 9; i++) await writer.put(`k${i}`, "v".repeat(1e6));
    await writer.close();

    const resume = new AbortController();
    const resumed = once(resume.signal, "abort");
    const reads: Promise<void>[] = [];
    for (const [name, read] of Object.entries(selected)) {
      // One value fits into the kernel's buffers, and nine do not.
      for (const values of [1, 9]) {
        const { address, stalled } = await slowLink(t, cluster.endpoint, resumed);
        const check = (bytes: unknown): void =>
          assert.ok(Number(bytes) >= values * 1e6, `${name}, ${values} MB: ${bytes}`);
        reads.push(read(address, `k${values}`).then(check, check));
        await stalled;
      }
    }

    const stopped = cluster.stop();
    // Threads are otherwise terminated 3 s after the drain.
    setTimeout(() => resume.abort(), threads ? 3_500 : 2_500);
    await Promise.all([...reads, stopped]);

    assert.doesNotMatch(cluster.output, /shutdown timeout/);
  });
}
