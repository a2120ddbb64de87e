// Clients with certificates of a few seconds, through renewals, a CA rotation and a revocation.
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { formCluster } from "../../../bench/harness/formCluster.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { connectFromEnv } from "../../../src/client.ts";
import { serverEntry } from "../../support/paths.ts";
import { exportedVariables, SetupHost, succeeds } from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";

/** A renewal has a third of this time, which must suffice on a busy machine. */
const ttl = "15s";
const hosts = [new SetupHost(), new SetupHost(), new SetupHost()] as const;
const [host] = hosts;
after(() => Promise.all(hosts.map((one) => one.kill())));

const ports = await freePorts(6);
const at = (n: number): readonly string[] => [
  "--advertise=127.0.0.1",
  // An election on a busy machine would fail a write too.
  "--election-timeout=3000",
  `--client-port=${ports[2 * n]}`,
  `--peer-port=${ports[2 * n + 1]}`,
];
const run = (line: string): Promise<string> => succeeds(host.quorlet(line.split(" ")));

await formCluster(hosts, (one, command, n) => one.quorlet([...command, ...at(n)]));

const skip = spawnSync("etcdctl", ["version"]).status !== 0 && "needs etcdctl";

test("clients work through ten renewals and a CA rotation, and stop after a revocation", {
  skip,
  timeout: 280_000,
}, async () => {
  const out = tempDir();
  const env = exportedVariables(await run(`credentials app --ttl ${ttl} --out ${out}`));
  const daemon = host.spawn([
    process.execPath,
    serverEntry,
    "credentials",
    "renew",
    out,
    "--daemon",
    "--exec=echo reloaded",
  ]);
  const renewals = (): number => daemon.output.match(/^reloaded$/gm)?.length ?? 0;

  using client = connectFromEnv({}, env);
  const etcdctl = (timeout: string): Promise<unknown> =>
    promisify(execFile)("etcdctl", ["put", "ctl", "1", `--command-timeout=${timeout}`], {
      env: { ...process.env, ...env },
    });
  // etcdctl reads the certificate and then the key, and a renewal can replace both in between.
  const writeWithEtcdctl = (): Promise<unknown> =>
    etcdctl("30s").catch((error: unknown) => {
      if (!`${error}`.includes("private key does not match public key")) throw error;
      return etcdctl("30s");
    });

  const lease = await client.lease({ ttl: 20 });
  const watch = client.watch("count");
  await watch.ready();
  const events = watch[Symbol.asyncIterator]();

  let isDone = false;
  const repeat = async (step: (count: number) => Promise<unknown>): Promise<void> => {
    for (let count = 0; !isDone; count++) await step(count);
  };
  const write = async (count: number): Promise<void> => {
    await client.put("count", `${count}`, { lease: lease.id });
    assert.equal((await events.next()).value?.pair.text(), `${count}`);
  };

  const untilRenewals = async (count: number): Promise<void> => {
    while (!isDone && renewals() < count) await client.get("count");
  };
  const rotate = async (): Promise<void> => {
    await untilRenewals(3);
    await run("ca rotate --overlap 1h --timeout 60s");
    // The second one has certainly begun after the rotation, and the clients have left the first.
    await untilRenewals(renewals() + 2);
    assert.match(await run("ca finish"), /accepts only CA generation 2/);
    await untilRenewals(Math.max(10, renewals() + 1));
  };

  const stop = (): void => {
    isDone = true;
  };
  const steps = [repeat(write), repeat(writeWithEtcdctl), rotate()];
  await Promise.all(steps.map((step) => step.finally(stop)));

  await run("credentials revoke app");
  await assert.rejects(etcdctl("2s"));
  await assert.rejects(client.put("count", "late", { timeoutMs: 2_000 }));
  assert.equal(await daemon.ended({ timeoutMs: 60_000 }), "ended with 1");
});

test("a connection ends when its certificate expires, and the error says so", async () => {
  const env = exportedVariables(await run(`credentials job --ttl ${ttl} --out ${tempDir()}`));
  using client = connectFromEnv({}, env);
  await client.put("key", "before");

  await retryTransient(
    () => assert.rejects(client.put("key", "after"), /certificate has expired at \d{4}-/),
    "the expiry",
  );
});
