// Keys and values reach the cluster unchanged from every input, or the command fails.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { after, test } from "node:test";
import { promisify } from "node:util";
import * as fc from "fast-check";
import { bytesToString, stringToBytes } from "../../../src/admin/text/byteStrings.ts";
import { quoted } from "../../../src/admin/text/goText.ts";
import { splitWords } from "../../../src/cli/input/words.ts";
import { LineReader } from "../../../src/cli/io/lineReader.ts";
import { etcdctl, findEtcdctls, noEtcdctlReason } from "../../support/clients/etcdctl.ts";
import { serverEntry } from "../../support/paths.ts";
import { Server } from "../../support/servers/server.ts";
import { ownCtl } from "../testEnvironment.ts";

const seed = Number(process.env.SEED ?? 1);
const server = await Server.start({ members: 1 });
after(() => server.stop());

const environment = { ETCDCTL_ENDPOINTS: server.endpoints.join() };
const ctl = (args: readonly string[], input = "") => ownCtl({ args, input, environment });
const binary = findEtcdctls().find(({ version }) => version === "3.5");

test(`any bytes survive decoding, quoting and splitting (seed ${seed})`, async () => {
  const boundaries = fc.constantFrom(
    0x80,
    0x8f,
    0x90,
    0x9f,
    0xa0,
    0xb2,
    0xbd,
    0xbf,
    0xc0,
    0xe0,
    0xed,
    0xef,
    0xf0,
    0xf4,
  );

  await fc.assert(
    fc.property(fc.array(fc.oneof(fc.nat(255), boundaries)), (bytes) => {
      const text = bytesToString(Buffer.from(bytes));
      assert.deepEqual([...stringToBytes(text)], bytes);
      assert.deepEqual(splitWords(quoted(text)), [text]);
    }),
    { seed, numRuns: 2_000 },
  );
});

test("lines keep their bytes across chunks, except for a leading byte order mark", async () => {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (const byte of stringToBytes("\ufeff山\udcfc\n\ufeffb")) yield Uint8Array.of(byte);
  }
  const reader = new LineReader(chunks());

  assert.equal(await reader.next(), "山\udcfc\n");
  assert.equal(await reader.next(), "\ufeffb");
});

test(`txn quotes and splits like etcdctl (seed ${seed})`, {
  skip: !binary && noEtcdctlReason,
}, async () => {
  assert.ok(binary);

  const plain = [..."a0é山😀\u3000\u00a0\u0085\u2028\ufeff\ufffd\v'`#$="];
  const escapes = String.raw`\n \t \a \\ \" \xfc \xC3 \xa9 \000 \377 \u00e9 \U0001F600`.split(" ");
  const textOf = (units: readonly string[]) => fc.string({ unit: fc.constantFrom(...units) });
  const word = (start: string) =>
    fc.oneof(
      textOf([...plain, ...escapes, '"']).map((text) => start + text),
      textOf([...plain, ...escapes, " ", "\t"]).map((text) => `"${start}${text}"`),
    );
  const gap = fc.constantFrom(" ", "  ", "\t", "\f", " \r");
  const line = fc.tuple(gap, word("d/N/"), gap, word("v"), fc.constantFrom("", " ", "\r"));
  const lines = await fc.sample(line, { seed, numRuns: 600 });
  const puts = lines.map((parts, i) => `put${parts.join("").replace("N", `${i}`)}\n`);

  const takeKeys = async () => (await ctl(["del", "d/", "--prefix", "--prev-kv", "--hex"])).stdout;
  while (puts.length > 0) {
    const input = `\n${puts.splice(0, 100).join("")}\n\n`;
    await etcdctl({ binary, endpoints: server.endpoints, args: ["txn"], input });
    const expected = await takeKeys();
    assert.match(expected, /^100\n/);

    assert.equal((await ctl(["txn"], input)).stderr, "");
    assert.equal(await takeKeys(), expected);
  }

  for (const invalid of String.raw`\N \X41 \x4 \400 \' \U0041 \U00110000`.split(" ")) {
    const input = `\nput d/ "${invalid}"\n\n\n`;
    const { code } = await etcdctl({ binary, endpoints: server.endpoints, args: ["txn"], input });
    assert.notEqual(code, 0, invalid);
    assert.equal((await ctl(["txn"], input)).code, code, invalid);
  }
});

test("a misplaced quote does not turn a key into a range", async () => {
  for (const key of ['"a z', "'a z", '"a"z', "'it''s'"]) {
    assert.equal((await ctl(["txn"], `\ndel ${key}\n\n\n`)).code, 3, key);
  }
});

test("names, paths and passwords must be UTF-8", async () => {
  for (const line of [
    "role add ?",
    "role grant-permission ? read k",
    "get k --user=a:?",
    "get k --user=a",
    "snapshot status ?",
    "user add a --interactive=false",
  ]) {
    assert.match(
      (await ctl(line.replace("?", "\udcfc").split(" "), "\udcfc\n")).stderr,
      /must be valid UTF-8/,
      line,
    );
  }
});

test("arguments, variables and executed programs keep their bytes", {
  skip: process.platform !== "linux" && "needs /proc",
}, async () => {
  const script = String.raw`node=$0 main=$1; ctl() { "$node" "$main" "$@"; }

    export U=$(printf 'M\374') O=$(printf 'M\366')
    ctl put "$U" "$O"
    ETCDCTL_WATCH_KEY=$U ctl watch --rev=1 -- false
    ctl lock "$U" -- sh -c 'dirname "$ETCD_LOCK_KEY"; echo "$0" "$O"' "$U'\$x"
    npm_lifecycle_event=npx ctl put "$U" x; echo $?

    export npm_lifecycle_event=start REPLACED=$(printf 'M\357\277\275')
    ctl put "$REPLACED" x; echo $?
    ctl put "$U" x`;
  const { stdout } = await promisify(execFile)(
    "sh",
    ["-c", script, process.execPath, serverEntry],
    { env: { PATH: process.env.PATH, ...environment }, encoding: "latin1" },
  );
  assert.equal(stdout, "OK\nPUT\nMü\nMö\nMü\nMü'$x Mö\n128\n128\nOK\n");
});
