// backup run with encryption, metrics and renewed certificates.
import assert from "node:assert/strict";
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { generateIdentity } from "age-encryption";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { CertificateFolder, hasOpenssl, noOpensslReason } from "../support/certificates.ts";
import { numberOf, parseMetrics } from "../support/metricsPage.ts";
import { startCluster } from "../support/servers/pooledCluster.ts";
import { retryTransient } from "../support/turns.ts";

const quorlet = (...args: string[]) => ownCtl({ tool: "quorlet", args });

async function startBackup(...flags: string[]) {
  const url = `http://127.0.0.1:${await freePorts(1)}`;
  const interrupt = new AbortController();
  const args = ["backup", "run", "--flush-interval=20ms", `--listen-metrics-urls=${url}`, ...flags];
  const result = ownCtl({ tool: "quorlet", args, interrupted: interrupt.signal });
  return {
    url,
    /** Waits until the metrics, named without their prefix, meet the condition. */
    until: (what: string, holds: (metric: (name: string) => number) => boolean) =>
      retryTransient(async () => {
        const page = parseMetrics(await (await fetch(`${url}/metrics`)).text());
        assert.ok(holds((name) => Number(numberOf(page, `quorlet_backup_${name}`))));
      }, what),
    async [Symbol.asyncDispose]() {
      interrupt.abort();
      await result;
    },
  };
}

test("an encrypted backup is restored with its key, and cannot be continued without it", async () => {
  await using cluster = await startCluster({ members: 1 });
  const directory = tempDir();
  const folder = tempDir();
  const key = join(folder, "key.txt");
  const out = join(folder, "state.db");
  writeFileSync(key, await generateIdentity());
  const where = [`--to=${directory}`, `--endpoints=${cluster.endpoints}`];

  {
    await using backup = await startBackup(...where, `--key-file=${key}`);
    await backup.until("a snapshot is stored", (metric) => metric("revision") === 1);
    await cluster.client().put("password", "secret");
  }

  const names = readdirSync(directory).filter((name) => !name.startsWith("."));
  for (const name of names) assert.match(readFileSync(join(directory, name), "latin1"), /^age-/);

  const restore = ["backup", "restore", `--from=${directory}`, `--out=${out}`];
  for (const args of [restore, ["backup", "run", ...where]]) {
    const { code, stderr } = await quorlet(...args);
    assert.equal(code, 1);
    assert.match(stderr, /is encrypted; pass its key with --key-file/);
  }

  assert.equal((await quorlet(...restore, `--key-file=${key}`)).code, 0);
  const { stdout } = await quorlet("export", `--from-snapshot=${out}`);
  assert.equal(stdout, '{"key":"password","value":"secret"}\n');
});

test("the age metric stays low in an idle cluster, and grows when the cluster stops", async () => {
  await using cluster = await startCluster({ members: 1 });
  const where = [`--to=${tempDir()}`, `--endpoints=${cluster.endpoints}`];
  await using backup = await startBackup(...where);

  await backup.until("the backup is current long after the last write", (metric) => {
    const idleSeconds = Date.now() / 1000 - metric("last_write_timestamp_seconds");
    return metric("revision") === 1 && idleSeconds > metric("age_seconds") + 0.5;
  });

  const withUrl = (url: string) =>
    quorlet("backup", "run", ...where, `--listen-metrics-urls=${url}`);
  assert.match((await withUrl(backup.url)).stderr, /^Error: listen EADDRINUSE/);
  assert.match((await withUrl(":2383")).stderr, /must have the form http:\/\/HOST:PORT/);

  await cluster.close();
  await backup.until("the age grows", (metric) => metric("age_seconds") > 1);
});

test("a running backup uses certificate files that were replaced", {
  skip: !hasOpenssl() && noOpensslReason,
}, async () => {
  const own = new CertificateFolder();
  const other = new CertificateFolder();
  const { cert, key } = own.issue("member");
  await using cluster = await startCluster({ members: 1, tls: { certFile: cert, keyFile: key } });
  const where = [`--to=${tempDir()}`, `--endpoints=${cluster.endpoints}`];

  await using backup = await startBackup(...where, `--cacert=${other.ca.cert}`);
  await backup.until("the wrong CA causes a failure", (metric) => metric("failures_total") > 0);

  copyFileSync(own.ca.cert, other.ca.cert);
  await backup.until("a snapshot is stored", (metric) => metric("revision") === 1);
});
