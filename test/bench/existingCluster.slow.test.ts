// `quorlet bench` against a cluster with TLS, users and data of its own.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { readResults } from "../../bench/compare.ts";
import { Child } from "../../bench/harness/child.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { GrpcConnection } from "../../bench/load/grpcConnection.ts";
import { keysUnder, range } from "../../bench/load/requests.ts";
import { enableAuth, logIn } from "../../bench/targets/auth.ts";
import { makeCertificate } from "../../src/server/tls/selfSigned.ts";
import { serverEntry } from "../support/paths.ts";
import { serveMember } from "../support/servers/servedMember.ts";
import { userData } from "./support.ts";

const folder = tempDir();
const file = (name: string, text: string): string => {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
};

const { cert, key } = makeCertificate(["127.0.0.1"], Date.now());
const certFile = file("cert", cert);
const server = await serveMember(
  [`--cert-file=${certFile}`, `--key-file=${file("key", key)}`, "--bcrypt-cost=4"],
  "https",
);
after(() => server.kill9());

const endpoint = `https://${server.endpoint}`;
const tls = { ca: cert };
const { user, password } = await enableAuth(endpoint, { tls });
const access = await logIn(endpoint, { tls }, { user: "root", password });
const unchanged = await userData(endpoint, access);

const timeoutMs = 120_000;
const workload = file(
  "mix.yaml",
  `keys:
  k: { count: 3, watchers: 1 }
operations:
  event: { type: create, ttl: 1h }
  insert: { type: insert }
  renew: { type: keep-alive }
  lock: { type: lock }
  job: { type: job, workers: 2 }
compactEvery: 1
`,
);

const bench = (...args: string[]): Child =>
  new Child({
    command: process.execPath,
    args: [
      serverEntry,
      "bench",
      ...args,
      "--workload",
      workload,
      "--clients=6",
      "--conns=2",
      "--warmup-time=0",
      "--user",
      `${user}:${password}`,
    ],
    env: { ETCDCTL_ENDPOINTS: endpoint, ETCDCTL_CACERT: certFile },
  });

test("the benchmark removes its keys and leases", async (t) => {
  await using _ = unchanged;

  await t.test(
    "cleanup runs after a missed threshold, and the output files contain no password",
    async () => {
      const child = bench("run", "--duration=2500ms", "--rate=10", "--p99=1us", "--out", folder);
      assert.equal(await child.ended({ timeoutMs }), "ended with 1");
      assert.match(child.output, /FAIL: mix .* exceeds 0.001 ms/);
      assert.doesNotMatch(child.output, /verification failed|KV\/Compact|\(compaction\)/);
      for (const type of ["jsonl", "md", "html"]) {
        assert.ok(!readFileSync(join(folder, `run.${type}`), "utf8").includes(password));
      }
    },
  );

  await t.test("an output path that cannot be written is rejected before the run", async () => {
    const child = bench("run", "--report", folder);
    assert.equal(await child.ended({ timeoutMs }), "ended with 1");
    assert.match(child.output, /^--report: cannot write .* it is a directory$/);
  });

  await t.test("cleanup runs after a capacity search", async () => {
    const child = bench("capacity", "--duration=200ms", "--steps=2", "--p99=100ms");
    await child.ended({ timeoutMs });
    assert.equal(child.output.match(/Capacity of .* for mix/g)?.length, 1, child.output);
  });

  await t.test("Ctrl-C prints and saves a partial result, and cleanup runs", async () => {
    const child = bench("run", "--duration=2m", "--generators=2", "--out", folder);
    const [, prefix = ""] = await child.line({ pattern: /key prefix (\S+)/, timeoutMs });
    using connection = await GrpcConnection.open(endpoint, access);
    while (child.running && (await range(connection, keysUnder(prefix))).count < 50) {
      await delay(20);
    }

    process.kill(child.pid, "SIGINT");
    assert.equal(await child.ended({ timeoutMs }), "ended with 130", child.output);
    assert.match(child.output, /PARTIAL: the run was interrupted after/);
    assert.equal(readResults(join(folder, "run.jsonl"))[0]?.stopped, "interrupted");
  });

  await t.test("cleanup runs after Ctrl-C during check perf", async () => {
    const child = new Child({
      command: process.execPath,
      args: [serverEntry, "bench", "check", "perf", "--prefix=perf/", `--user=root:${password}`],
      env: { ETCDCTL_ENDPOINTS: endpoint, ETCDCTL_CACERT: certFile },
    });

    using connection = await GrpcConnection.open(endpoint, access);
    const count = async () => (await range(connection, keysUnder("perf/"))).count;
    while (child.running && (await count()) === 0) await delay(20);

    process.kill(child.pid, "SIGINT");
    assert.equal(await child.ended({ timeoutMs }), "ended with 5", child.output);
    assert.equal(await count(), 0);
  });
});
