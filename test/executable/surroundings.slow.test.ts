// What the executable needs from its host, what it ignores there, and what it cannot do.
import assert from "node:assert/strict";
import { existsSync, linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { MemberProcess } from "../../bench/harness/memberProcess.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { keys, listen, listing } from "../backup/destination/scriptedS3.ts";
import { skipFileFor } from "../support/needs.ts";
import { projectRoot } from "../support/paths.ts";
import { fails, succeeds, timeoutMs } from "../support/servers/setupHost.ts";
import { commandOf, ExecutableHost, inWorkFolder, noExecutable } from "./host.ts";

await skipFileFor(noExecutable);

test("the links etcd, etcdctl and etcdutl select these tools", async () => {
  await using host = new ExecutableHost();
  host.executable = commandOf("etcd");
  await host.run();
  const snapshot = join(tempDir(), "snapshot.db");

  await host.command(`etcdctl snapshot save ${snapshot}`);
  await succeeds(host.start(`etcdutl snapshot restore ${snapshot} --data-dir=${tempDir()}/data`));

  assert.equal(readFileSync(`/proc/${host.child.pid}/comm`, "utf8"), "etcd\n");
  assert.match(await succeeds(host.start("etcdctl version")), /^etcdctl version/);
  assert.match(await succeeds(host.start("etcdutl version")), /^etcdutl version/);
});

test("the package and the executable exchange a data directory, which each of them locks", async () => {
  await using own = new ExecutableHost();
  // Only flock(2) reaches another network namespace.
  const prefix = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
  await using isolated = new ExecutableHost({ dataDir: own.dataDir, prefix });
  await using packaged = new MemberProcess({ dataDir: own.dataDir });
  packaged.executable = [process.execPath, join(projectRoot, ".build/bundle/main.js")];
  const putInPackage = (value: string) =>
    succeeds(own.start(`quorlet put key ${value} --endpoints=${packaged.endpoint}`));
  const assertLocked = async (): Promise<void> => {
    isolated.launch();
    await isolated.says(/is in use by another process/);
    await isolated.kill();
  };

  await packaged.run();
  await putInPackage("1");
  await assertLocked();
  await packaged.stop();

  await own.run();
  assert.equal(await own.command("quorlet get key"), "key\n1");
  await own.command("quorlet put key 2");
  await assertLocked();
  await own.stop();

  await packaged.run();
  const read = own.start(`quorlet get key --endpoints=${packaged.endpoint}`);
  assert.equal(await succeeds(read), "key\n2");
});

test("a server starts threads after an upgrade has replaced its file", async () => {
  const file = inWorkFolder("files/bin/replaced");
  const install = () => linkSync(inWorkFolder("files/bin/quorlet"), file);
  await using host = new ExecutableHost();
  host.executable = commandOf("replaced");
  install();
  await host.run();

  rmSync(file);
  install();

  // The password is hashed in a new thread.
  assert.match(await host.command("quorlet user add alice:secret"), /created/);
});

test("a server starts threads after its working directory was deleted", async () => {
  const folder = tempDir();
  await using host = new ExecutableHost();
  host.executable = ["sh", "-c", 'cd "$0" && exec "$@"', folder, ...commandOf("quorlet")];
  await host.run();

  rmSync(folder, { recursive: true });

  assert.match(await host.command("quorlet user add alice:secret"), /created/);
});

test("Node's variables load no other code, in any thread", async () => {
  const folder = tempDir();
  const marker = join(folder, "loaded");
  const code = `require("node:fs").writeFileSync(${JSON.stringify(marker)}, "");`;
  for (const name of ["preload", "bufferutil", "node-lmdb"]) {
    mkdirSync(join(folder, name));
    writeFileSync(join(folder, name, "index.js"), code);
  }
  const env = { NODE_PATH: folder, NODE_OPTIONS: `--require=${folder}/preload` };
  await using host = new ExecutableHost({ env });

  await host.run();
  await host.command("quorlet user add alice:secret");

  assert.equal(existsSync(marker), false);
});

test("without /proc, a data directory fails with the reason, and memory works", async () => {
  const script = 'mount -t tmpfs tmpfs "$0" && exec "$@"';
  const prefix = ["unshare", "--mount", "sh", "-c", script, inWorkFolder("root/proc")];
  await using host = new ExecutableHost({ prefix });

  await fails(host.launch(), /lmdb: \/proc is not mounted/);
  assert.doesNotMatch(host.output, /npm/);

  await host.run(["dev", "--members=1", "--client-ports=0", "--memory"]);
  assert.equal(await host.command("quorlet put a b"), "OK");
});

test("S3 works for a user without a home directory", async () => {
  await using host = new ExecutableHost();
  const port = await listen(createServer(listing()));
  const env = { ...keys, AWS_ENDPOINT_URL: `http://127.0.0.1:${port}` };

  await fails(host.start("quorlet backup list --from=s3://backups", env), /no backup/);
});

test("the benchmark refuses to run another build", async () => {
  await using host = new ExecutableHost();

  for (const line of ["put --peer=build=/other", "apply --peer=commit=HEAD"]) {
    await fails(host.start(`quorlet bench ${line}`), /needs Node to run the other build/);
  }
});

test("doctor says where the manual is", async () => {
  await using host = new ExecutableHost();
  await host.run();
  await host.stop();

  const doctor = host.start(`quorlet doctor --data-dir=${host.dataDir}`);
  await doctor.ended({ timeoutMs });

  assert.match(doctor.output.replaceAll(/\s+/g, " "), /src\/docs\S+, in the archive of this/);
});
