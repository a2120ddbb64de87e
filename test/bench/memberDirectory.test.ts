// `quorlet bench --data-dir` with the directory of a server.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { freePorts } from "../../bench/harness/ports.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import type { BenchResult } from "../../bench/result.ts";
import { serverEntry } from "../support/paths.ts";
import { ready, SetupHost } from "../support/servers/setupHost.ts";

const host = new SetupHost();
after(() => host.kill());
const [client, peer] = await freePorts(2);
await ready(
  host.quorlet(`init --advertise 127.0.0.1 --client-port ${client} --peer-port ${peer}`.split(" ")),
);

const bench = (line: string, dataDir: string) =>
  spawnSync(process.execPath, [serverEntry, "bench", ...line.split(" "), `--data-dir=${dataDir}`], {
    encoding: "utf8",
  });

test("the directory of a member from init selects its cluster", () => {
  const { status, stdout, stderr } = bench("put --total=20 --warmup=0 --json", host.dataDir);
  assert.equal(status, 0, stderr);

  const { setup, done }: BenchResult = JSON.parse(stdout);
  assert.equal(setup?.topology, "existing cluster of 1 member, 1 endpoint");
  assert.equal(done, 20);
  assert.match(setup?.settings ?? "", /^TLS, .*certificate$/);
  assert.doesNotMatch(stdout, /PRIVATE KEY/);
});

test("the directory of a server without keys is rejected, unless a flag asks for a new cluster", () => {
  const served = tempDir();
  const etcd = tempDir();
  writeFileSync(join(served, "quorlet.json"), "{}");
  mkdirSync(join(etcd, "member", "snap"), { recursive: true });

  for (const [line, dataDir, reason] of [
    ["put", served, /connect with --endpoints/],
    ["run", etcd, /connect with --endpoints/],
  ] as const) {
    const { status, stderr } = bench(line, dataDir);
    assert.equal(status, 1, line);
    assert.match(stderr, reason);
  }
});

test("the plain help describes the main commands, and names the others in a second list", () => {
  const { stdout } = spawnSync(process.execPath, [serverEntry, "bench", "--help"]);
  assert.match(
    `${stdout}`,
    /^ {2}put .*^Specialized commands:.* stm,.*^For Quorlet's maintainers:\s+suite,.* scale-keys,/ms,
  );
});
