// Which of the clusters that take its address a running client follows. The tests build on each other.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, test } from "node:test";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { type Client, Cluster, connect } from "../../src/quorlet.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { ready, SetupHost } from "../support/servers/setupHost.ts";
import { retryTransient } from "../support/turns.ts";
import { etcdFileOf, writeWithSum } from "./etcdFileOf.ts";

const [clientPort, peerPort] = await freePorts(2);
const endpoint = `127.0.0.1:${clientPort}`;
const peerUrl = `http://127.0.0.1:${peerPort}`;
const membership = [
  `--initial-cluster=default=${peerUrl}`,
  `--initial-advertise-peer-urls=${peerUrl}`,
];
const listeners = [
  `--listen-peer-urls=${peerUrl}`,
  `--listen-client-urls=http://${endpoint}`,
  `--advertise-client-urls=http://${endpoint}`,
];

const files = tempDir();
const snapshot = join(files, "state.db");
const original = new SetupHost();
const client = connect(endpoint);
let running: SetupHost | undefined;

after(async () => {
  client.close();
  await running?.kill();
});

async function run(...args: readonly string[]): Promise<void> {
  const { code, stderr } = await ownCtl({ tool: "quorlet", args });
  assert.equal(code, 0, stderr);
}

async function serve(host: SetupHost, ...flags: readonly string[]): Promise<void> {
  await running?.kill();
  running = host;
  await ready(host.quorlet(["serve", ...membership, ...listeners, ...flags]));
}

async function serveRestored(file: string, ...flags: readonly string[]): Promise<void> {
  const host = new SetupHost();
  await run("snapshot", "restore", file, `--data-dir=${host.dataDir}`, ...membership, ...flags);
  await serve(host);
}

const write = (writer: Client): Promise<unknown> =>
  writer.put("key", "value", { timeoutMs: 1_000 });

/** The second write makes the client ask for the IDs, and the third follows the response. */
async function expectService(writer = client): Promise<void> {
  for (let i = 0; i < 3; i++) await retryTransient(() => write(writer), "a write");
}

async function expectRefusal(): Promise<void> {
  await retryTransient(
    () => assert.rejects(write(client), /clusters are unrelated/),
    "the refusal",
  );
}

test("a client refuses an empty cluster with another token, and returns to its own", async () => {
  await serve(original);
  await expectService();
  await run("snapshot", "save", snapshot, `--endpoints=${endpoint}`);

  await serve(new SetupHost(), "--initial-cluster-token=other");
  await expectRefusal();

  await serve(original);
  await expectService();
});

test("a client refuses a drill, even one with the flags of its own cluster", async () => {
  await serveRestored(snapshot, "--drill");
  await expectRefusal();
});

test("a client follows repeated restores of one file", async () => {
  for (const token of ["first", "second"]) {
    await serveRestored(snapshot, `--initial-cluster-token=${token}`);
    await expectService();
  }
});

test("a client follows the descendants of a file without a lineage, and leaves them again", async () => {
  const older = join(files, "older.db");
  const descendant = join(files, "descendant.db");
  writeWithSum(older, etcdFileOf({ key: [] }));

  await serveRestored(older, "--initial-cluster-token=older");
  await expectService();
  await run("snapshot", "save", descendant, `--endpoints=${endpoint}`);

  await serveRestored(descendant, "--initial-cluster-token=descendant");
  await expectService();

  await serve(original);
  await expectService();
});

test("a client follows one development cluster to the next", async (t) => {
  await running?.kill();
  const start = (): Promise<Cluster> =>
    Cluster.start({ members: 1, clientPorts: [clientPort as number] });
  const developer = connect(endpoint);
  t.after(() => developer.close());

  for (let i = 0; i < 2; i++) {
    await using _cluster = await start();
    await expectService(developer);
  }
});
