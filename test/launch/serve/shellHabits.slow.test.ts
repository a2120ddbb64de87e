// What shells and scripts expect of a process: nohup, its name, its exit status and its files.
import assert from "node:assert/strict";
import { readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Child } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { release } from "../../../src/cli/release.ts";
import { devConfig } from "../../../src/launch/dev/dev.ts";
import { bitnamiWarnings, checkBitnamiVolume } from "../../../src/launch/serve/bitnami.ts";
import { gatherSettings } from "../../../src/launch/serve/sources.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { serverEntry } from "../../support/paths.ts";
import { timeoutMs } from "../../support/servers/setupHost.ts";

function spawn(t: TestContext, ...args: readonly string[]): Child {
  const child = new Child({ command: process.execPath, args });
  t.after(() => child.kill9());
  return child;
}

/** Gives the program the input that GNU nohup leaves in a pipeline. */
function spawnAsNohup(t: TestContext, ...args: readonly string[]): Child {
  const script = 'exec "$@" 0>/dev/null';
  const child = new Child({ command: "sh", args: ["-c", script, "sh", process.execPath, ...args] });
  t.after(() => child.kill9());
  return child;
}

async function startDev(t: TestContext, program: string, storage: string, start = spawn) {
  const dev = start(t, program, "dev", "--members=1", "--client-ports=0", storage);
  const [, endpoint = ""] = await dev.line({ pattern: /^ready \w+=(.*)/, timeoutMs });
  return { dev, endpoint };
}

test("under nohup, a server and a watch survive a hangup", async (t) => {
  const link = "./quorlet";
  const previous = process.cwd();
  process.chdir(tempDir());
  t.after(() => process.chdir(previous));
  symlinkSync(serverEntry, link);

  const { dev, endpoint } = await startDev(t, link, "--memory", spawnAsNohup);
  const status = await fetch(`http://${endpoint}/v3/maintenance/status`, {
    method: "POST",
    body: "{}",
  });
  assert.match(await status.text(), /"dbSize":"[1-9]/);

  const watch = spawnAsNohup(t, link, "watch", "k", "--rev=1", `--endpoints=${endpoint}`);
  for (const value of ["before", "after"]) {
    await ownCtl({ args: ["put", "k", value, `--endpoints=${endpoint}`, "--command-timeout=1m"] });
    await watch.line({ pattern: new RegExp(`^${value}$`), timeoutMs });
    for (const { pid } of [dev, watch]) process.kill(pid, "SIGHUP");
  }

  if (process.platform !== "linux") return;
  assert.equal(readFileSync(`/proc/${dev.pid}/comm`, "utf8"), "quorlet\n");
  assert.match(readFileSync(`/proc/${dev.pid}/cmdline`, "utf8"), /^\.\/quorlet dev .* --memory/);
});

test("a hangup ends a command whose output goes to pipes, but not one whose output goes to files", async (t) => {
  const { dev, endpoint } = await startDev(t, serverEntry, "--memory");
  const lock = ["lock", "job", `--endpoints=${endpoint}`];
  const piped = spawn(t, serverEntry, ...lock);
  await piped.line({ pattern: /^job\//, timeoutMs });

  process.kill(piped.pid, "SIGHUP");
  await piped.line({ pattern: /received SIGHUP.* setsid/, timeoutMs });
  assert.match(await piped.ended({ timeoutMs }), /SIGHUP/);

  // The command of the lock sends the hangup to its parent.
  const script = 'exec "$@" sh -c \'kill -HUP $PPID\' >"$0" 2>/dev/null';
  const line = [process.execPath, serverEntry, ...lock.with(1, "other"), "--"];
  const logged = new Child({
    command: "sh",
    args: ["-c", script, join(tempDir(), "log"), ...line],
  });
  t.after(() => logged.kill9());
  assert.equal(await logged.ended({ timeoutMs }), "ended with 0");

  process.kill(dev.pid, "SIGHUP");
  await dev.line({ pattern: /received SIGHUP.* setsid/, timeoutMs });
  assert.match(await dev.ended({ timeoutMs }), /SIGHUP/);
});

test(".quorlet ignores itself in git, and dev fails if it disappears", async (t) => {
  const dataDir = join(tempDir(), ".quorlet");
  const { dev } = await startDev(t, serverEntry, `--data-dir=${dataDir}`);
  assert.equal(readFileSync(join(dataDir, ".gitignore"), "utf8"), "*\n");

  renameSync(dataDir, `${dataDir}.moved`);
  rmSync(`${dataDir}.moved`, { recursive: true });

  assert.equal(await dev.ended({ timeoutMs }), "ended with 1");
  // The log notices it first if it is still writing the entries of the start.
  assert.match(dev.output, /will not be restarted: .*( is missing|ENOENT)/);
});

test("dev allows faults by default only on a loopback address", () => {
  assert.equal(devConfig([]).ui, "write");
  assert.equal(devConfig(["--host=0.0.0.0"]).ui, "off");
  assert.equal(devConfig(["--ui=read"]).ui, "read");
});

test("quorlet version prints the release, and etcdctl version the lines that scripts read", async () => {
  const { stdout } = await ownCtl({ tool: "quorlet", args: ["version"] });
  assert.equal(stdout, `quorlet version: ${release()}\netcd API version: 3.7\n`);

  const asEtcdctl = await ownCtl({ args: ["version"] });
  assert.equal(asEtcdctl.stdout, "etcdctl version: 3.5.30\nAPI version: 3.5\n");
});

test("each difference from Bitnami's image is reported only if it applies", () => {
  const listening = { ETCD_LISTEN_CLIENT_URLS: "http://0.0.0.0:2379" };
  for (const { environment, existingPath, expected } of [
    { environment: {}, existingPath: "", expected: /^$/ },
    {
      environment: { ALLOW_NONE_AUTHENTICATION: "yes" },
      existingPath: "",
      expected: /^the member listens only on localhost.*$/,
    },
    { environment: listening, existingPath: "/bitnami", expected: /^the data is in .*$/ },
    {
      environment: { ...listening, ETCD_DATA_DIR: "/bitnami/etcd/quorlet" },
      existingPath: "/bitnami",
      expected: /^$/,
    },
  ] as const) {
    const settings = gatherSettings({ args: [], environment, readFile: readFileSync });
    const exists = (path: string): boolean => path === existingPath;
    const text = [...bitnamiWarnings(settings, environment, exists)].join("\n");
    assert.match(text, expected);
  }
});

test("a new member beside Bitnami's volume is rejected unless its data would last", () => {
  const mounts = [
    { path: "/bitnami/etcd", isWritable: true, isAnonymous: false },
    { path: "/named", isWritable: true, isAnonymous: false },
    { path: "/anonymous", isWritable: true, isAnonymous: true },
  ];
  const place = {
    isNamed: true,
    container: { root: "/", workingDirectory: "/", mounts },
    exists: (path: string) => path === "/bitnami",
  };
  const check = (dataDir: string, config = {}, more = {}): void =>
    checkBitnamiVolume(
      { dataDir, fromEtcd: "/bitnami/etcd/data", isInPlace: false, ...config },
      { ...place, ...more },
    );
  const rejection = /set ETCD_DATA_DIR=\/bitnami\/etcd\/data/;

  for (const lost of ["/anonymous/data", "/unmounted"]) assert.throws(() => check(lost), rejection);
  for (const kept of ["/named/data", "/bitnami/etcd/new"]) check(kept);

  check("/anonymous", { fromEtcd: undefined });
  check("/anonymous", { isInPlace: true });
  check("/anonymous", {}, { exists: () => false });
  check("/unmounted", {}, { container: undefined });

  const withoutFlag = { container: undefined, isNamed: false };
  assert.throws(() => check("/unmounted", {}, withoutFlag), rejection);

  const empty = { fromEtcd: undefined };
  assert.throws(() => check("/anonymous", empty, { isNamed: false }), /would start in \/anonymous/);
  check("/named", empty, { isNamed: false });
  check("/unmounted", empty, withoutFlag);

  const imported = tempDir();
  writeFileSync(join(imported, "quorlet.json"), "{}");
  check(imported);
  check(imported, empty, { isNamed: false });
});
