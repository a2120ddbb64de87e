// Mirrors, snapshots, and the modules that a put loads.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Child } from "../../bench/harness/child.ts";
import type { ProcessCluster } from "../../bench/harness/processCluster.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { connect } from "../../src/client/connect.ts";
import { serverEntry } from "../support/paths.ts";
import { etcdutlOf, findEtcdRelease } from "../support/servers/etcd.ts";
import { Server } from "../support/servers/server.ts";
import { ownCtl } from "./testEnvironment.ts";

test("make-mirror copies the existing keys and then every change", async () => {
  await using source = await Server.start({ members: 1 });
  await using destination = await Server.start({ members: 1 });
  const from = connect(source.endpoints);
  const to = connect(destination.endpoints);
  await from.put("web/a", "before");
  await from.put("other", "stays");

  const mirror = new Child({
    command: process.execPath,
    args: [
      ...[serverEntry, "make-mirror", "--endpoints", source.endpoints.join()],
      ...["--prefix=web/", "--dest-prefix=copy/", destination.endpoints.join()],
    ],
  });
  const seen: string[] = [];
  try {
    for await (const { kind, pair } of to.watch({ all: true }, { from: 1 })) {
      seen.push(`${kind} ${pair.keyText()} ${pair.text()}`);
      if (seen.length === 1) await from.put("web/b", "after");
      if (seen.length === 2) await from.delete("web/a");
      if (seen.length === 3) break;
    }
  } finally {
    await mirror.stop();
    from.close();
    to.close();
  }

  assert.deepEqual(seen, ["put copy/a before", "put copy/b after", "delete copy/a "]);
});

/** `snapshot status` keeps the columns of 3.5. */
const { binary: etcd, skip: noEtcd } = findEtcdRelease("3.5");

test("snapshot status reports the same values as etcdutl for a saved snapshot", {
  skip: noEtcd,
}, async () => {
  if (!etcd) return;
  await using server = await Server.start({ members: 1 });
  const folder = tempDir();
  const file = join(folder, "s.db");
  const where = ["--endpoints", server.endpoints.join()];
  for (let i = 0; i < 50; i++) {
    await ownCtl({ args: ["put", `key/${i}`, "v".repeat(i * 100), ...where] });
  }

  const saved = await ownCtl({ args: ["snapshot", "save", file, ...where] });
  assert.deepEqual(saved, { code: 0, stdout: `Snapshot saved at ${file}\n`, stderr: "" });

  for (const form of ["simple", "json", "fields", "table"]) {
    const args = ["snapshot", "status", file, "-w", form];
    const wanted: string = execFileSync(etcdutlOf(etcd), args, { encoding: "utf8" });
    assert.equal((await ownCtl({ tool: "quorlet", args })).stdout, wanted, form);
  }

  truncateSync(file, 5_000);
  const damaged = await ownCtl({ tool: "quorlet", args: ["snapshot", "status", file] });
  assert.equal(damaged.code, 1);
  assert.match(damaged.stderr, /^Error: .*s\.db: the file is truncated: 5000 of \d+ bytes/);
});

test("the check commands report pass or fail, and leave no keys", async () => {
  await using server = await Server.start({ members: 1 });
  const where = ["--endpoints", server.endpoints.join(), "--command-timeout=60s"];

  const perf = await ownCtl({ args: ["check", "perf", "--seconds=1", "--auto-compact", ...where] });
  const lines = perf.stdout.trimEnd().split("\n");
  assert.match(lines[0] ?? "", /Throughput/);
  assert.equal(lines.length, 4);
  assert.equal(perf.code, lines[3] === "PASS" ? 0 : 1);

  const scale = await ownCtl({ args: ["check", "datascale", "--auto-defrag", ...where] });
  assert.match(scale.stdout, /^Start data scale check .*\nPASS: Approximate system memory used : /);

  const left = await ownCtl({ args: ["get", "", "--prefix", ...where] });
  assert.equal(left.stdout, "");

  await ownCtl({ args: ["put", "mine/a", "1", ...where] });
  const rejected = await ownCtl({ args: ["check", "perf", "--prefix=mine/", ...where] });
  assert.equal(rejected.code, 3);
});

test("put loads no large Node.js modules and supports every output format", async () => {
  await using server = await Server.start({ members: 1 });
  const tell =
    "data:text/javascript,process.on('exit', () => console.log(process.moduleLoadList.join()))";
  const put = (...flags: readonly string[]): string => {
    const args = [
      "--import",
      tell,
      serverEntry,
      "put",
      "a",
      "1",
      `--endpoints=${server.endpoints}`,
    ];
    return execFileSync(process.execPath, [...args, ...flags], { encoding: "utf8" });
  };

  const loaded = put();
  assert.match(loaded, /^OK\n.*NativeModule net\b/);
  assert.doesNotMatch(
    loaded,
    /NativeModule (http2?|tls|crypto|zlib|child_process|internal\/perf\/performance)\b/,
  );

  assert.match(put("-w", "json", "--user=a:b", "--dial-timeout=60s"), /^\{"header"/);
  assert.match(put("-w", "fields"), /^"ClusterID"/);
});

test("the small script of put, get and del prints what the source does", async () => {
  await using server = await Server.start({ members: 1 });
  await ownCtl({ args: ["put", "a", "1", `--endpoints=${server.endpoints}`] });

  for (const [tool, line] of [
    ["quorlet", "put --help"],
    ["quorlet", "get a --prefx"],
    ["quorlet", "get a --prefix --stream"],
    ["etcdctl", "get a -w table"],
    ["etcdctl", "del b --prev-kv"],
    ["etcdutl", "get a"],
  ] as const) {
    const args = [...line.split(" "), `--endpoints=${server.endpoints}`];
    const alias = tool === "quorlet" ? [] : [tool.replace("etcd", "")];
    const expected = await ownCtl({ tool, args });

    const { status, stdout, stderr } = spawnSync(process.execPath, [
      serverEntry,
      ...alias,
      ...args,
    ]);

    assert.deepEqual(
      [status, `${stdout}`, `${stderr}`],
      [expected.code, `${expected.stdout}`, expected.stderr],
      line,
    );
  }
});

test("snapshot save keeps a file that the new snapshot does not supersede", async () => {
  await using one = await Server.start({ members: 1 });
  await using other = await Server.start({ members: 1 });
  const folder = tempDir();
  const run = (server: ProcessCluster, ...args: string[]) =>
    ownCtl({ args: [...args, "--endpoints", server.endpoints.join()] });
  const save = async (server: ProcessCluster): Promise<string> => {
    const { code, stderr } = await run(server, "snapshot", "save", join(folder, "s.db"));
    assert.equal(code, 0, stderr);
    return stderr;
  };

  writeFileSync(join(folder, "s.db"), "notes");
  assert.match(await save(one), /was not a readable snapshot/);
  assert.equal(readFileSync(join(folder, "s.db.previous"), "utf8"), "notes");

  for (const value of ["1", "2"]) {
    await run(one, "put", "k", value);
    assert.equal(await save(one), "");
  }

  assert.match(await save(other), /revision went back from 3 to 1.*s\.db\.previous\.2/);
  await run(other, "put", "k", "other");
  assert.equal(await save(other), "");

  assert.match(await save(one), /another history at revision 2/);
  assert.equal(readdirSync(folder).length, 4);
});
