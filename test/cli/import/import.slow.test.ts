// Large, incomplete and invalid import files, and keys with a lease.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { Readable } from "node:stream";
import { text as streamText } from "node:stream/consumers";
import { after, test } from "node:test";
import { stringify } from "yaml";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { readKeyFile } from "../../../src/admin/import/keyFile.ts";
import { utf8Text } from "../../../src/base/bytes.ts";
import { enableTestUsers } from "../../../src/cluster/testing/users.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { rowsPerTurn, SnapshotKeys } from "../../../src/restore/snapshotKeys.ts";
import { noProc } from "../../support/needs.ts";
import { serverEntry } from "../../support/paths.ts";
import { ownCtl } from "../testEnvironment.ts";

const cluster = await Cluster.start({ members: 1 });
after(() => cluster.close());
const client = cluster.client();

const where = [`--endpoints=${cluster.endpoints}`, "--command-timeout=60s"];
const quorlet = (line: string, input = "") =>
  ownCtl({ tool: "quorlet", args: [...line.split(" "), ...where], input });

async function read(text: string): Promise<readonly string[][]> {
  const { pairs } = await readKeyFile(Readable.from([Buffer.from(text)]));
  return Array.from(pairs, ({ key, value }) => [utf8Text(key), utf8Text(value)]);
}

test("a small file is parsed only once, and a large one is not kept in memory", async () => {
  const path = join(tempDir(), "keys.jsonl");
  const readAfterChange = async (value: string): Promise<readonly string[]> => {
    writeFileSync(path, JSON.stringify({ key: "first", value }));
    const { pairs } = await readKeyFile(path);
    writeFileSync(path, JSON.stringify({ key: "second", value }));
    return Array.from(pairs, ({ key }) => utf8Text(key));
  };

  assert.deepEqual(await readAfterChange("small"), ["first"]);
  assert.deepEqual(await readAfterChange("x".repeat(8 << 20)), ["second"]);
});

const values = [
  "",
  "007",
  "a: b, c",
  "two\nlines\n",
  "é ".repeat(100),
  '"\\',
  "#",
  "x".repeat(2_000),
];
const entries = Array.from({ length: 500 }, (_, i): [string, string] => [
  `k/${i}`,
  values[i % values.length] ?? "",
]);
const map = Object.fromEntries(entries);

test("a map of many batches yields every entry once, in each notation", async () => {
  const yaml = stringify(map);
  for (const text of [
    JSON.stringify(map),
    JSON.stringify(map, null, 2).replace(/\n}$/, ",\n}"),
    stringify(map, {
      collectionStyle: "flow",
      defaultStringType: "QUOTE_DOUBLE",
      doubleQuotedAsJSON: true,
    }),
    yaml,
    `%YAML 1.2\n---\n${yaml.replace(/^k/gm, "# note\n\nk")}...\n`,
    yaml.replace(/^(?=.)/gm, "  "),
    entries.map(([key, value]) => `? ${key}\n: ${JSON.stringify(value)}\n`).join(""),
  ]) {
    assert.deepEqual(await read(text), entries, text.slice(0, 40));
  }

  assert.deepEqual((await read(`a: &x 1\n${yaml}b: *x`)).at(-1), ["b", "1"]);
});

test("concatenated exports may each begin with a byte order mark", async () => {
  const text = '\ufeff{"key":"a","value":"1"}\r\n\ufeff{"key":"b","value":"2"}\r\n';
  assert.deepEqual(Object.fromEntries(await read(text)), { a: "1", b: "2" });
});

test("records with other fields are rejected, because their text may be base64", async () => {
  for (const record of [
    '{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1,"value":"MQ=="}',
    '{"key":"a","flags":0,"value":"MQ=="}',
    '{"key":"a","value":"1","comment":"x"}',
  ]) {
    await assert.rejects(read(`${record}\r\n${record}\r\n`), /keep only key and value/, record);
    await assert.rejects(read(`${record}\r\n`), /keep only key and value/, record);

    const later = read(`{"key":"b","value":"2"}\n${record}\n`);
    await assert.rejects(later, /line 2.*keep only key and value/, record);
  }
});

test("a map on one line may have the keys key and value", async () => {
  const words = "add back cancel close copy help key name value".split(" ");
  const texts = words.map((word) => [word, word.toUpperCase()]);
  assert.deepEqual(await read(JSON.stringify(Object.fromEntries(texts))), texts);

  const record = '{"key":"a","value":"1","owner":"b"}';
  const { stdout } = await quorlet("import - --format=json --prefix=fields/", record);
  assert.equal(stdout, "3 written, 0 skipped\n");
});

test("the output of a failed export is refused before any key is written", async () => {
  const earlier = '{"key":"partial","value":"1"}\n';
  for (const line of ["export --rev=1000000", "export --misspelt"]) {
    const { code, stdout } = await quorlet(line);
    assert.notEqual(code, 0);

    for (const input of [stdout, `${earlier}${stdout}`]) {
      for (const flag of ["--overwrite", "--force", "--force --format=properties"]) {
        const { stderr } = await quorlet(`import - ${flag}`, input);
        assert.match(stderr, /^Error: .*the export has failed/);
      }
    }
  }
  assert.equal(await client.get("partial"), undefined);
});

test("a failed export leaves an empty file empty", () => {
  const path = join(tempDir(), "keys.jsonl");
  const args = [process.execPath, serverEntry, "export", "--rev=-1"];
  assert.throws(() =>
    execFileSync("sh", ["-c", '"$@" > "$0"', path, ...args], { stdio: "ignore" }),
  );
  assert.equal(readFileSync(path, "utf8"), "");
});

test("an export fails if its file takes only a part of the last write", async () => {
  await client.put("long", "v".repeat(20_000));
  const path = join(tempDir(), "keys.jsonl");
  const args = [process.execPath, serverEntry, "export", "--prefix=long", ...where];
  // The limit shortens a write as a full disk does.
  const script = 'trap "" XFSZ; ulimit -f 8; exec "$@" > "$0"';
  const child = spawn("sh", ["-c", script, path, ...args], { stdio: ["ignore", "ignore", "pipe"] });

  const [stderr, [code]] = await Promise.all([streamText(child.stderr), once(child, "exit")]);

  assert.equal(code, 1);
  assert.match(stderr, /cannot write the output/);
  await client.delete("long");
});

test("a signal ends an export whose reader has stopped", { skip: noProc }, async () => {
  await client.put("stalled", "v".repeat(1_000_000));
  const fifo = join(tempDir(), "fifo");
  execFileSync("mkfifo", [fifo]);
  await using pipe = await open(fifo, "r+");
  const args = [serverEntry, "export", "--prefix=stalled", ...where];
  const child = spawn(process.execPath, args, { stdio: ["ignore", pipe.fd, "ignore"] });
  const exited = once(child, "exit");

  await using reader = await open(fifo, "r");
  await reader.read(new Uint8Array(1));
  child.kill("SIGTERM");

  assert.deepEqual(await exited, [null, "SIGTERM"]);
  await client.delete("stalled");
});

test("an export ends although its signal has no effect, as for PID 1", async () => {
  await using server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const ignoreSignal = "--import=data:text/javascript,process.kill = () => true";
  const flags = [`--endpoints=127.0.0.1:${port}`, "--command-timeout=60s"];
  const child = spawn(process.execPath, [ignoreSignal, serverEntry, "export", ...flags]);

  const [socket] = await once(server, "connection");
  child.kill("SIGTERM");
  const [code] = await once(child, "exit");
  socket.destroy();

  assert.equal(code, 143);
});

test("an export that a signal ends is refused", async () => {
  // The export waits for this server, which never responds.
  await using server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const flags = [`--endpoints=127.0.0.1:${port}`, "--command-timeout=60s"];
  const child = spawn(process.execPath, [serverEntry, "export", ...flags]);
  const output = streamText(child.stdout);

  const [socket] = await once(server, "connection");
  child.kill("SIGTERM");
  const [, signal] = await once(child, "exit");
  socket.destroy();

  assert.equal(signal, "SIGTERM");
  await assert.rejects(read(await output), /the export has failed/);
});

test("a signal can be handled while the keys of a snapshot are collected", async () => {
  await Promise.all(Array.from({ length: rowsPerTurn }, () => client.put("rewritten", "")));
  const path = join(tempDir(), "snapshot.db");
  await quorlet(`snapshot save ${path}`);
  await using snapshot = await SnapshotKeys.open(path);

  let hasEventLoopRun = false;
  setImmediate(() => {
    hasEventLoopRun = true;
  });
  await snapshot.current();

  assert.ok(hasEventLoopRun);
});

test("an error in a later batch is reported with its line", async () => {
  const json = JSON.stringify(map, null, 2);
  await assert.rejects(read(json.replace('"k/400": ""', '"k/400": []')), /line 402: key "k\/400"/);
  await assert.rejects(read(json.replace('"k/400": "",', '"k/400": ""')), /line 40[23]: /);
  await assert.rejects(read(`\`\`\`json\n${json}`), /Markdown code fence/);
  await assert.rejects(read(json.slice(0, -1)), /line 50\d: /);
  await assert.rejects(read(json.replace("k/400", "k/1")), /"k\/1" must appear only once/);
});

test("nesting, entry size and alias expansion are limited", async () => {
  await assert.rejects(read(`a: ${"[".repeat(100_000)}`), /line 1: expected a single value/);
  await assert.rejects(read("[".repeat(100_000)), /must contain a JSON or YAML map/);
  await assert.rejects(read(`a: "${"x".repeat(32 << 20)}"`), /at most 32 MiB/);
  const aliases = Array.from({ length: 257 }, (_, i) => `k${i}: *a\n`).join("");
  await assert.rejects(read(`a: &a ${"x".repeat(1 << 20)}\n${aliases}`), /line 258: .*256 MiB/);
});

test("a JSON map of 6 MB is read with a heap of 64 MB", () => {
  const file = join(tempDir(), "map.json");
  const large = Array.from({ length: 6_000 }, (_, i) => [i, "x".repeat(1_000)]);
  writeFileSync(file, JSON.stringify(Object.fromEntries(large)));

  const args = [serverEntry, "import", file, "--dry-run", "--overwrite", ...where];
  assert.match(
    `${execFileSync(process.execPath, ["--max-old-space-size=64", ...args])}`,
    /^6000 /m,
  );
});

test("a file that contains an error response is rejected, and a map with similar keys is accepted", async () => {
  for (const text of [
    '{"error":"etcdserver: user name is empty","code":3,"message":"etcdserver: user name is empty"}',
    '{"code":16, "message":"etcdserver: invalid auth token", "details":[]}',
    '{"code":5,"message":"Not Found"}',
    '{"error":{"grpc_code":14,"message":"unavailable"}}',
    '{"errorCode":100,"message":"Key not found","cause":"/a","index":4}',
    '{"level":"warn","ts":"2025-01-01T00:00:00Z","msg":"retrying of unary invoker failed"}',
    '{"level":"warn","ts":"2025-01-01T00:00:00Z"}\nError: context deadline exceeded\n',
    "Error: context deadline exceeded\n",
    "curl: (52) Empty reply from server\n",
    "<html><title>Error: 502</title></html>",
  ]) {
    await assert.rejects(read(text), /contains an error response/, text);
  }

  for (const text of ['{"code":"a","message":"b"}', '{"error":"a","b":1}', "error: a\nb: 1"]) {
    assert.equal((await read(text)).length, 2, text);
  }
});

test("an incomplete dump is imported only with --force", async () => {
  for (const key of "abc") await client.put(`dump/${key}`, key);
  const dump = async (flag: string) => (await quorlet(`get --prefix dump/ -w json ${flag}`)).stdout;

  const limited = await dump("--limit=2");
  await assert.rejects(read(limited), /incomplete: it has only 2 of 3 keys/);
  await assert.rejects(read('{"header":{"revision":"4"},"count":"3"}'), /only 0 of 3 keys/);

  const whole = await dump("--limit=0");
  for (const text of [whole.slice(0, -20), whole + whole]) {
    await assert.rejects(read(text), /one complete response/);
  }

  assert.equal((await quorlet("import - --force", limited)).stdout, "0 written, 2 skipped\n");
});

test("a dump without values creates keys, but replaces values only with --force", async () => {
  await client.put("blank/a", "1");
  await client.put("blank/b", "2");
  const { stdout: dump } = await quorlet("get --prefix blank/ --keys-only -w json");
  const response = JSON.parse(dump);
  const filtered = JSON.stringify({ ...response, kvs: response.kvs.slice(0, 1) });

  for (const text of [dump, filtered]) {
    const { code, stderr } = await quorlet("import - --overwrite", text);
    assert.equal(code, 3);
    assert.match(stderr, /all values are empty.*--force/);
  }
  assert.equal((await client.get("blank/a"))?.value.length, 1);

  await client.delete("blank/b");
  assert.equal((await quorlet("import -", dump)).stdout, "1 written, 1 skipped\n");

  await quorlet("import - --overwrite --force", dump);
  assert.equal((await client.get("blank/a"))?.value.length, 0);
});

test("keys with a lease are imported only if a flag says to skip or to keep them", async () => {
  await client.put("app/setting", "1");
  await client.put("app/lock", "", { ttl: 600 });

  const exported = await quorlet("export --prefix app/");
  assert.equal(exported.stderr, "");

  const skipped = await quorlet("export --prefix app/ --skip-leased");
  assert.equal(skipped.stdout, '{"key":"app/setting","value":"1"}\n');
  assert.equal(skipped.stderr, "");

  for (const text of [exported.stdout, (await quorlet("get --prefix app/ -w json")).stdout]) {
    await client.delete({ prefix: "app/" });
    for (const [flags, reason] of [
      ["", /1 key has a lease.*--skip-leased.*--keep-leased/],
      [" --dry-run", /1 key has a lease/],
      [" --force", /1 key has a lease/],
      [" --skip-leased --keep-leased", /must not be combined/],
    ] as const) {
      const { code, stderr } = await quorlet(`import -${flags}`, text);
      assert.notEqual(code, 0);
      assert.match(stderr, reason);
    }

    assert.equal(
      (await quorlet("import - --skip-leased", text)).stdout,
      "1 written, 1 skipped (1 with a lease)\n",
    );
    assert.equal(await client.get("app/lock"), undefined);
    assert.equal((await quorlet("import - --keep-leased", text)).stdout, "1 written, 1 skipped\n");
    assert.equal((await client.get("app/lock"))?.lease, 0n);
  }
});

test("a user who may only write can import with --overwrite", async () => {
  await using guarded = await Cluster.start({ members: 1 });
  const users = { root: { password: "r" }, ann: { password: "a", write: ["in/"] } };
  await guarded.asOwner((channel) => enableTestUsers(channel, users));
  const flags = [`--endpoints=${guarded.endpoints}`, "--user=ann:a", "--dial-timeout=60s"];
  const load = (input: string) =>
    ownCtl({ tool: "quorlet", args: ["import", "-", "--overwrite", ...flags], input });

  const tooLarge = await load(`in/a: refused\nin/large: ${"x".repeat(1_600_000)}`);
  assert.match(tooLarge.stderr, /too large \(0 written\)/);
  assert.equal((await load("in/a: accepted")).stdout, "1 written, 0 skipped\n");

  const pair = await guarded.client({ user: "root", password: "r" }).get("in/a");
  assert.equal(pair?.version, 1);
});

test("the output of get -w fields is rejected", async () => {
  await client.put("one", "1");

  for (const flags of ["one", "one --hex", "missing"]) {
    const { stdout } = await quorlet(`get ${flags} -w fields`);
    const { code, stderr } = await quorlet("import -", stdout);
    assert.notEqual(code, 0);
    assert.match(stderr, /looks like the output of -w fields/);
  }
});

test("--prefix is added to each key, and --dry-run lists the changes", async () => {
  await client.put("site/a", "old", { ttl: 600 });
  await client.put("site/b", "2");
  const file = 'a: "1"\nb: "2"\nc: "\\e[2J"';
  const list = async (flags: string) =>
    (await quorlet(`import - --prefix site/ --dry-run${flags}`, file)).stdout.split("\n");

  assert.deepEqual(await list(""), [
    'skip "site/a", which exists',
    'skip "site/b", which exists',
    'create "site/c" "\\x1b[2J"',
    "1 written, 2 skipped (dry run: nothing was written)",
    "",
  ]);
  assert.deepEqual((await list(" --overwrite")).slice(0, 2), [
    'replace "site/a" "old" with "1", and detach it from its lease',
    'replace "site/b" "2" with the same value',
  ]);
  assert.equal(await client.get("site/c"), undefined);

  assert.equal((await quorlet("import - --prefix site/", file)).stdout, "1 written, 2 skipped\n");
  assert.equal((await client.get("site/c"))?.text(), "\x1b[2J");

  assert.match((await quorlet("import - --prefix= --overwrite", file)).stderr, /must not be empty/);
  const twice = await quorlet("import - --prefix site/ --dry-run", "site/a: 1");
  assert.match(twice.stderr, /already start with it: 1/);
});
