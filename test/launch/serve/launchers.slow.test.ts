// What launchers and scripts for etcd rely on: log messages, sockets, files and flags.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Child } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { readConfigFile } from "../../../src/launch/serve/configFile.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { serverEntry } from "../../support/paths.ts";

const timeoutMs = 60_000;

test("two members form a cluster over Unix sockets", async (t) => {
  const folder = tempDir();
  const peers = { a: `unix://${folder}/a.peer`, b: `unixs://${folder}/b.peer` };
  const start = async (name: keyof typeof peers): Promise<Child> => {
    const clients = `unix://${folder}/${name}.sock,unixs://${folder}/${name}.sock`;
    const args = [
      serverEntry,
      `--name=${name}`,
      `--data-dir=${folder}/${name}`,
      `--listen-client-urls=${clients}`,
      `--advertise-client-urls=${clients}`,
      `--listen-peer-urls=${peers[name]}`,
      `--initial-advertise-peer-urls=${peers[name]}`,
      `--initial-cluster=a=${peers.a},b=${peers.b}`,
      "--auto-tls",
      "--peer-auto-tls",
      "--bcrypt-cost=0",
      "--max-concurrent-streams=0",
    ];
    const child = new Child({ command: process.execPath, args });
    t.after(() => child.kill9());
    await child.line({ pattern: /"status":"SERVING"/, timeoutMs });
    return child;
  };

  const endpoint = `--endpoints=unix://${folder}/a.sock`;
  const ctl = async (line: string, at = endpoint): Promise<string> => {
    const args = [at, "--dial-timeout=0", "--command-timeout=60s", ...line.split(" ")];
    const { stdout, stderr } = await ownCtl({ tool: "quorlet", args });
    return `${stdout}${stderr}`;
  };

  const [a, b] = await Promise.all([start("a"), start("b")]);

  await t.test("every output line is JSON except the ready line", async () => {
    await a.line({ pattern: /established TCP streaming connection with remote peer/, timeoutMs });
    await a.line({ pattern: /ready to serve client requests/, timeoutMs });
    for (const line of a.output.split("\n")) {
      assert.ok(line.startsWith("ready ") || JSON.parse(line).msg, line);
    }
  });

  await t.test("one address serves clients with and without TLS", async () => {
    assert.equal(await ctl("put del value"), "OK\n");
    const line = "--insecure-transport=false --insecure-skip-tls-verify get del";
    assert.equal(await ctl(line, endpoint.replace("unix:", "unixs:")), "del\nvalue\n");
  });

  await t.test("a command's flags may precede it", async () => {
    assert.equal(await ctl("--prefix get del"), "del\nvalue\n");
    assert.equal(await ctl("--limit 1 get del"), "del\nvalue\n");
  });

  await t.test("the size flags limit requests and responses", async () => {
    assert.match(await ctl("--max-request-bytes=4 put a b"), /send message larger than max/);
    assert.match(await ctl("--max-recv-bytes=4 get del"), /received message larger than max/);
  });

  await t.test("the program's name selects etcd's output", () => {
    const runAs = (name: string, ...args: string[]): string => {
      const link = join(folder, name);
      symlinkSync(serverEntry, link);
      return `${execFileSync(process.execPath, [link, ...args])}`;
    };

    assert.match(runAs("etcd", "--version"), /^etcd Version: 3/);
    assert.match(runAs("etcdctl", endpoint, "member", "list", "-wtable"), /^[+-]+\n\| +ID +\|/);
  });

  await t.test("endpoint health needs no user", async () => {
    await ctl("user add root:secret");
    assert.match(await ctl("auth enable"), /Enabled/);
    assert.match(await ctl("endpoint health"), /is healthy/);
  });

  await t.test(
    "a restart after a crash replaces the sockets and keeps the certificates",
    async () => {
      const certificates = (): string[] =>
        ["client", "peer"].map((name) =>
          readFileSync(`${folder}/b/fixtures/${name}/cert.pem`, "utf8"),
        );
      const before = certificates();

      await b.kill9();
      await start("b");

      assert.deepEqual(certificates(), before);
    },
  );
});

test("etcd data that is moved into a flat data directory causes a warning", async (t) => {
  const folder = tempDir();
  const outputAt = async (dataDir: string): Promise<string> => {
    const args = [
      serverEntry,
      `--data-dir=${dataDir}`,
      `--listen-client-urls=unix://${folder}/client`,
      `--advertise-client-urls=unix://${folder}/client`,
      `--listen-peer-urls=unix://${folder}/peer`,
    ];
    const child = new Child({ command: process.execPath, args });
    t.after(() => child.kill9());
    await child.line({ pattern: /"status":"SERVING"/, timeoutMs });
    await child.kill9();
    return child.output;
  };

  assert.doesNotMatch(await outputAt(`${folder}/data`), /etcd data in/);

  // The inner directory of the nested layout is a flat directory.
  const flat = `${folder}/data/member`;
  mkdirSync(`${flat}/member/snap`, { recursive: true });
  writeFileSync(`${flat}/member/snap/db`, "");
  assert.match(await outputAt(flat), /the etcd data in \S+ is ignored/);
});

test("a configuration file may nest discovery keys, and an unknown alias names the file", () => {
  const read = (text: string) => readConfigFile("a.yml", () => Buffer.from(text)).given;
  const given = read("discovery-config: {client: {endpoints: [a, b], auth: {username: u}}}");
  assert.deepEqual(
    given.map(({ flag, text }) => `${flag}=${text}`),
    ["discovery-endpoints=a,b", "discovery-user=u"],
  );

  assert.throws(() => read("cors: *.example.org"), /^ConfigError: a\.yml: .*alias/);
});
