// The import formats that need --format, and the errors that name them.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import type { FormatName } from "../../../src/admin/import/formatNames.ts";
import { readKeyFile } from "../../../src/admin/import/keyFile.ts";
import { utf8Text } from "../../../src/base/bytes.ts";
import { devConfig } from "../../../src/launch/dev/dev.ts";
import { startDevCluster } from "../../../src/launch/dev/devCluster.ts";
import { ownCtl } from "../testEnvironment.ts";

const directory = tempDir();

function saved(text: string, name = "seed"): string {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

/** Warnings appear under the name "warning". */
async function read(
  text: string,
  format?: FormatName,
  name?: string,
): Promise<Record<string, string>> {
  const { pairs, warnings } = await readKeyFile(saved(text, name), { format });
  const entries = Array.from(pairs, ({ key, value }) => [utf8Text(key), utf8Text(value)]);
  return Object.fromEntries([...entries, ...warnings.map((warning) => ["warning", warning])]);
}

test("nested maps and lists become paths, and values keep their spelling", async () => {
  const yaml = `base: &base {port: 007, tls: no}
app:
  <<: *base
  tls: yes
  hosts: [a, {name: b}]
  note: |
    two
    lines
  unset:
  none: []
`;

  assert.deepEqual(await read(yaml, "yaml"), {
    "base/port": "007",
    "base/tls": "no",
    "app/port": "007",
    "app/tls": "yes",
    "app/hosts/0": "a",
    "app/hosts/1/name": "b",
    "app/note": "two\nlines\n",
    "app/unset": "",
    warning: "empty maps and lists are left out: 1",
  });

  assert.deepEqual(await read('{"a":{"b":1.10,"c":[9007199254740993,null]}}', "json"), {
    "a/b": "1.10",
    "a/c/0": "9007199254740993",
    "a/c/1": "null",
  });
});

test("a .env file may have comments, export, quotes and values of several lines", async () => {
  const text = `\ufeff# note\r\nexport A=x: y # note\r\n\r\nB = "1\\n#2"\nC='$D \\'\nE="a\nF=b"\nG=\nH=\${A}`;

  assert.deepEqual(await read(text, "env"), {
    A: "x: y",
    B: "1\n#2",
    C: "$D \\",
    E: "a\nF=b",
    G: "",
    H: `\${A}`,
    warning: "variables such as the one in H are not expanded",
  });
});

test("an unquoted value that a shell would read differently is kept, with a warning", async () => {
  assert.deepEqual(await read(`A=1 B=2\nC=O'Brien\nD='x'\nE=C:\\data\\\n`, "env"), {
    A: "1 B=2",
    C: "O'Brien",
    D: "x",
    E: "C:\\data\\",
    warning:
      "assignments after the first one in a line are part of its value, as in A; backslashes such as the one in E are kept",
  });
});

test("a properties file follows Java's rules", async () => {
  const text = "! note\na.b = 1 # 2\nc: x\\\n   y\nd\\ e \\u00e9\\\\users\nf\n";
  assert.deepEqual(await read(text, "properties"), {
    "a.b": "1 # 2",
    c: "xy",
    "d e": "é\\users",
    f: "",
  });
});

test("the values of a Consul export are decoded", async () => {
  // As Consul 1.7.3 writes it.
  const text = String.raw`[
	{
		"key": "a/",
		"flags": 0,
		"value": ""
	},
	{
		"key": "a/\u003c\u0026\u003e",
		"flags": 18446744073709551615,
		"value": "w7w="
	}
]`;

  assert.deepEqual(await read(text, "consul"), {
    "a/": "",
    "a/<&>": "ü",
    warning: "Consul flags are not imported; keys with flags: 1",
  });
});

test("an invalid or ambiguous file is rejected with the reason", async () => {
  const laughs = Array.from({ length: 30 }, (_, i) => `a${i + 1}: &a${i + 1} [*a${i}, *a${i}]`);
  const rows: readonly [FormatName, string, RegExp][] = [
    ["yaml", "a:\n  b: 1\na:\n  c: 2", /line 3: key "a" must appear only once/],
    ["yaml", "a/b: 1\na: {b: 2}", /"a\/b" must appear only once/],
    ["yaml", "a: 1\n---\nb: 2", /one YAML document/],
    ["yaml", "- a", /must be a map/],
    ["yaml", "a: !secret b", /line 1: .*tag/],
    ["yaml", "a: *b", /earlier anchor/],
    ["yaml", "a: &a [*a]", /at most 64 levels/],
    ["yaml", "a: &a {<<: *a}", /at most 64 levels/],
    ["yaml", `a: ${"[".repeat(100_000)}`, /at most 64 levels/],
    ["yaml", `a0: &a0 []\n${laughs.join("\n")}`, /expand to at most 256 MiB/],
    ["yaml", "#\n".repeat(1_000_001), /at most 2000000 tokens/],
    ["json", '{"a":{\n// note\n"b":1}}', /line [23]: JSON must not contain comments/],
    ["json", '{"a":{"b":"C:\\Programs"}}', /no escape \\P/],
    ["json", '{"error":{"code":14}}', /error response/],
    ["json", '{"header":{"revision":1},"kvs":[]}', /needs no --format/],
    ["json", "A=x: y", /JSON object/],
    ["env", "A=1\nB\n", /line 2: expected NAME=VALUE/],
    ["env", "A=1\nA=2", /"A" must appear only once/],
    ["env", "A=pass#word", /ambiguous #/],
    ["env", 'A="{\\"b\\":1}"', /ambiguous backslash/],
    ["env", 'A="open\nB="x"', /line 1: .*closing quote/],
    ["env", "A='open", /closing quote/],
    ["env", "A=-x \\\n  -Dmode=fast", /line 1: the value of A ends with a backslash/],
    ["env", "A=-x \\ \r\n-Dmode=fast", /ends with a backslash/],
    ["env", 'A=-Dx="one\nmode=fast"', /opens a quote/],
    ["env", `A=${"YWJj".repeat(19)}\nZGVmZw==\n`, /wrapped base64/],
    ["env", "#".repeat((32 << 20) + 1), /at most 32 MiB/],
    ["properties", "a=1\nb=C:\\users", /line 2: .*four hexadecimal digits/],
    ["properties", "[section]\na=1", /expected a property/],
    ["properties", "Error: context deadline exceeded", /error response/],
    ["consul", '[{"key":"a","value":"!"}]', /entry 1/],
    ["consul", '[{"key":"a"}]', /entry 1/],
    ["consul", '{"a":"1"}', /JSON array/],
  ];

  for (const [format, text, error] of rows) {
    await assert.rejects(read(text, format), error, text.slice(0, 40));
  }
});

test("without --format, the error names the format", async () => {
  const rows: readonly [text: string, format: FormatName, name?: string][] = [
    ["a:\n  b: 1", "yaml"],
    ['{"a":{"b":1}}', "json"],
    ['{"header":{"title":"a"}}', "json"],
    ["A=1\nB=2", "env"],
    ["GREETING=Hello: world", "env"],
    ["# note\nexport a=b: c\n", "env"],
    ['a="b: c"', "env"],
    ["greeting=Hello: world", "env", ".env.local"],
    ["app.title=Note: a", "properties"],
    ["a: 1\nb=c: d", "properties", "app.properties"],
    ["a 1", "properties", "app.properties"],
    ['[\n\t{\n\t\t"key": "a",\n\t\t"flags": 0,\n\t\t"value": ""\n\t}\n]', "consul"],
  ];

  for (const [text, format, name] of rows) {
    await assert.rejects(read(text, undefined, name), new RegExp(`--format ${format}`), text);
  }
});

test("a flat map needs no --format, even if it resembles another format", async () => {
  assert.deepEqual(await read("A: b=c", undefined, ".env"), { A: "b=c" });
  assert.deepEqual(await read("ENV=prod/a: 1\nb: 2"), { "ENV=prod/a": "1", b: "2" });

  for (const [key, name] of [["cn=admin"], ["ENV=prod/a", "keys.yaml"]]) {
    const { warning = "", ...keys } = await read(`${key}: 1`, undefined, name);
    assert.deepEqual(keys, { [`${key}`]: "1" });
    assert.match(warning, /--format env/);
  }
});

test("dev --seed reads several files, and it and import accept --format", async (t) => {
  const { scenario } = devConfig([
    ...["--seed", saved("A=0\nC=4", "base,1"), "--seed", saved("A=1")],
    "--format=env",
  ]);
  const options = { members: 1, signal: new AbortController().signal };
  const cluster = await startDevCluster(options, scenario, () => {});
  t.after(() => cluster.close());

  const textOf = async (key: string) => (await cluster.client().get(key))?.text();
  assert.equal(await textOf("A"), "1");
  assert.equal(await textOf("C"), "4");

  const run = (format: string) => {
    const args = [
      "import",
      "-",
      "--format",
      format,
      `--endpoints=${cluster.endpoints}`,
      "--command-timeout=60s",
    ];
    return ownCtl({ tool: "quorlet", args, input: "A=2\nB=3" });
  };

  assert.equal((await run("properties")).stdout, "1 written, 1 skipped\n");
  assert.match((await run("toml")).stderr, /--format must be one of yaml, /);
  assert.throws(() => devConfig(["--format", "env"]), /requires --seed/);
});
