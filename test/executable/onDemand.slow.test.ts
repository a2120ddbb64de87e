// Reaches each package, thread and file that the executable loads on demand, since a mistake in its
// packaging shows only at first use.
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { generateIdentity } from "age-encryption";
import { formCluster } from "../../bench/harness/formCluster.ts";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { connect } from "../../src/client.ts";
import { surveyedBytesMin } from "../../src/server/host/storeSurvey.ts";
import { skipFileFor } from "../support/needs.ts";
import { Collector } from "../support/servers/collector.ts";
import { succeeds, timeoutMs } from "../support/servers/setupHost.ts";
import { retryTransient } from "../support/turns.ts";
import { ExecutableHost, noExecutable } from "./host.ts";

await skipFileFor(noExecutable);

function fileWith(name: string, text: string): string {
  const file = join(tempDir(), name);
  writeFileSync(file, text);
  return file;
}

test("dev serves the dashboard, imports files, and survives the loss of its leader", async () => {
  await using host = new ExecutableHost();
  await host.run(["dev", "--client-ports=0,0,0", `--data-dir=${host.dataDir}`]);

  const page = await fetch(`http://${host.endpoint}/ui/`);
  assert.match(await page.text(), /<script/);
  const file = fileWith("keys.properties", "key=1\n");
  await host.command(`quorlet import ${file} --format=properties`);
  await host.command("quorlet defrag");

  const endpoints = /^ready \w+=(\S+)/m.exec(host.output)?.[1] ?? assert.fail(host.output);
  await using client = connect(endpoints.split(","), { retryForMs: timeoutMs });
  await host.command("quorlet fault kill leader");
  await client.put("key", "2", { repeatable: true });

  const values = (await client.history("key")).map(({ pair }) => pair.text());
  assert.deepEqual([...new Set(values)], ["1", "2"]);
  const copiesOf = (name: string) => host.listAddons().filter((each) => each === name).length;
  assert.equal(copiesOf("lmdb"), 1);
  assert.equal(copiesOf("@node-rs/crc32"), 1);
});

test("a server reads YAML, hashes passwords, signs tokens and exports traces", async () => {
  using collector = await Collector.start();
  await using host = new ExecutableHost();
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const key = fileWith("jwt.pem", privateKey.export({ type: "pkcs8", format: "pem" }).toString());
  const config = fileWith(
    "config.yml",
    `data-dir: ${host.dataDir}
listen-client-urls: http://127.0.0.1:0
advertise-client-urls: http://127.0.0.1:0
listen-peer-urls: http://127.0.0.1:0
initial-advertise-peer-urls: http://127.0.0.1:0
auth-token: jwt,sign-method=ES256,priv-key=${key}
bcrypt-cost: 4
enable-distributed-tracing: true
distributed-tracing-address: ${collector.address}
distributed-tracing-sampling-rate: 1000000
`,
  );
  await host.run([`--config-file=${config}`]);

  await host.command("etcdctl user add root:secret");
  await host.command("etcdctl user grant-role root root");
  await host.command("etcdctl auth enable");
  assert.equal(await host.command("etcdctl put a b --user=root:secret"), "OK");

  assert.ok(host.listAddons().includes("@napi-rs/nice"));
  await retryTransient(
    () => assert.ok(collector.spans.some(({ name }) => name.endsWith("Put"))),
    "the collector receives the put",
  );
});

test("other threads check a large store and fetch its rows", async () => {
  await using host = new ExecutableHost({ flags: ["--cold-store=always"] });
  await host.run();
  const value = "v".repeat(1 << 20);
  {
    await using client = connect(host.endpoint, { limits: { timeoutMsDefault: timeoutMs } });
    for (let count = 0; count * value.length <= surveyedBytesMin; count++) {
      await client.put(`key${count}`, value);
    }
  }
  await retryTransient(
    () => assert.ok(host.listAddons().includes("koffi")),
    "the log allocates its next segment",
  );
  await host.stop();
  const [store = ""] = readdirSync(host.dataDir, { recursive: true, encoding: "utf8" }).filter(
    (name) => name.endsWith("data.mdb"),
  );
  assert.ok(statSync(join(host.dataDir, store)).size >= surveyedBytesMin);

  await host.run();
  const output = await host.command("quorlet get key0 --print-value-only");

  assert.equal(output.length, value.length);
  assert.doesNotMatch(host.output, /could not check the store/);
  assert.ok(host.listThreads().includes("fetch"), host.listThreads().join());
});

test("init and join form a mesh, from whose encrypted backup init restores", async () => {
  await using first = new ExecutableHost();
  await using second = new ExecutableHost();
  await using spare = new ExecutableHost();
  const setUp = async (host: ExecutableHost, command: readonly string[]) => {
    const [client, peer] = await freePorts(2);
    const ports = [`--client-port=${client}`, `--peer-port=${peer}`];
    // A name is resolved by a child process.
    const place = ["--advertise=localhost", `--name=m${peer}`, `--data-dir=${host.dataDir}`];
    return host.launch([...command, ...ports, ...place]);
  };
  const on = (host: ExecutableHost, line: string) =>
    host.start(`quorlet ${line} --data-dir=${host.dataDir}`);
  await formCluster([first, second], setUp, ["--production"]);
  await succeeds(on(second, "put greeting hello"));

  // With endpoints, this command loads other scripts.
  const [admin, app] = [join(tempDir(), "admin"), join(tempDir(), "app")];
  await succeeds(on(first, `credentials root --out=${admin}`));
  await succeeds(first.start(`quorlet credentials app --out=${app} --credentials=${admin}`));

  const keyFlag = `--key-file=${fileWith("key.txt", await generateIdentity())}`;
  const destination = tempDir();
  const backup = on(first, `backup run --to=${destination} ${keyFlag} --include-cas`);
  await retryTransient(
    () => succeeds(first.start(`quorlet backup verify --from=${destination} ${keyFlag}`)),
    "the backup has a snapshot",
  );
  await backup.stop();
  await Promise.all([first.kill(), second.kill()]);

  await setUp(spare, ["init", `--from-backup=${destination}`, keyFlag, "--drill"]);
  await spare.says(/^ready /);
  assert.equal(await succeeds(on(spare, "get greeting")), "greeting\nhello");
});

test("the benchmark runs its pipeline in threads", async () => {
  await using host = new ExecutableHost();
  const flags = "--transport=ws-threads --members=2 --memory --total=10 --warmup=0 --json";

  const output = await succeeds(host.start(`quorlet bench pipeline ${flags}`));

  assert.match(output, /threads with WebSockets/);
});

test("the benchmark writes a report with a flame graph", async () => {
  await using host = new ExecutableHost();
  const out = tempDir();
  const report = join(out, "report.html");
  const flags = `--members=1 --total=200 --warmup=0 --explain --out=${out} --report=${report}`;

  await succeeds(host.start(`quorlet bench put ${flags}`));

  assert.match(readFileSync(report, "utf8"), /\.d3-flame-graph/);
});
