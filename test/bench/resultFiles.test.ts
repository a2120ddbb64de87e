// No result is lost or hidden: output directories, saved files, warnings and other projects.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { readResults } from "../../bench/compare.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { newLatencies, store } from "../../bench/load/histogram.ts";
import { mergeResults } from "../../bench/merge.ts";
import { keepEarlierOutput } from "../../bench/report/writeOutput.ts";
import type { BenchResult } from "../../bench/result.ts";
import { findDifferences } from "../../bench/settings.ts";
import type { Setup } from "../../bench/targets/setup.ts";
import { findWarnings } from "../../bench/warnings.ts";
import { loadWorkload } from "../../bench/workloads/file.ts";
import { serverEntry } from "../support/paths.ts";
import { resultOf } from "./support.ts";

test("an output directory keeps the files of every earlier measurement", (t) => {
  const messages = t.mock.method(console, "error", () => {});
  const out = tempDir();
  writeFileSync(join(out, "range.jsonl"), "another command");

  for (const [text, types] of Object.entries({ a: ["jsonl", "svg"], b: ["jsonl"], c: ["jsonl"] })) {
    keepEarlierOutput(out, "put");
    for (const type of types) writeFileSync(join(out, `put.${type}`), text);
  }

  const read = (name: string): string => readFileSync(join(out, name), "utf8");
  assert.deepEqual(readdirSync(out).sort(), ["earlier", "put.jsonl", "range.jsonl"]);
  const names = ["earlier/put-1.jsonl", "earlier/put-1.svg", "earlier/put-2.jsonl", "put.jsonl"];
  assert.deepEqual(names.map(read), ["a", "a", "b", "c"]);
  assert.match(messages.mock.calls[0]?.arguments[0], /Moved .*put-1\.\{jsonl,svg\}/);
});

test("result files are read as people save them, but a damaged result is an error", () => {
  const results = [resultOf(), resultOf({ round: 1 })];
  const [first = "", second = ""] = results.map((result) => JSON.stringify(result));
  const indented = results.map((result) => JSON.stringify(result, null, 2)).join("\n");
  const file = join(tempDir(), "saved.jsonl");
  const read = (content: string | Buffer) => {
    writeFileSync(file, content);
    return readResults(file);
  };

  const forms = {
    npm: `\n> quorlet@1.0.0 bench\n> node main.js put --json\n\n${first}\n${second}\n`,
    "yarn and stderr": `$ node main.js\n${first}\nWrote out/put.{jsonl,md}\n${second}\nDone in 3s.`,
    jq: indented,
    "jq on Windows": indented.replaceAll("\n", "\r\n"),
    array: JSON.stringify(results),
    "indented array": JSON.stringify(results, null, "\t"),
    "concatenated with byte-order marks": `\uFEFF${first}\r\n\uFEFF${second}\r\n`,
    "UTF-16": Buffer.from(`\uFEFF${first}\r\n${second}`, "utf16le"),
  };

  for (const [form, content] of Object.entries(forms)) {
    assert.deepEqual(read(content), results, form);
  }

  assert.throws(() => read(Buffer.from(first, "utf16le")), /saved.jsonl: .*save the file as UTF-8/);
  for (const damaged of [second.slice(0, 50), second.slice(50), indented.slice(0, 50)]) {
    assert.throws(() => read(`> npm\n${first}\n${damaged}`), /saved.jsonl:3 is not a result/);
  }
  assert.throws(() => read("put × 100: 5 per second\n"), /no result written by --json/);
});

test("the order of fields is not a difference between workloads", () => {
  const workload = loadWorkload("kubernetes");
  const reversed = <Part extends object>(parts: readonly Part[]) =>
    parts.map((part) => Object.fromEntries(Object.entries(part).reverse())).reverse();
  const differences = (changes: object) =>
    findDifferences(
      [resultOf({ options: { workload } })],
      [resultOf({ options: { workload: { ...workload, ...changes } } })],
    ).map(({ name }) => name);

  const { keys, operations } = workload;
  assert.deepEqual(differences({ keys: reversed(keys), operations: reversed(operations) }), []);

  const larger = keys.map((set) => ({ ...set, valueSize: [9, 99_999] }));
  assert.deepEqual(differences({ keys: larger }), ["workload definition"]);
});

test("a generator that waits for a processor causes a warning for an existing cluster, also after a merge", () => {
  const runOf = (waiting: number, setup: Partial<Setup>, startMs = 0): BenchResult => {
    const result = resultOf({
      setup: setup as Setup,
      load: { cpuUs: 5, busy: 0.1, waiting },
      histogram: store(newLatencies()),
      startedAt: new Date(startMs).toISOString(),
    });
    return { ...result, warnings: findWarnings(result, { total: 1, rate: 0 }) };
  };

  const idle = runOf(0.1, { clusterId: "1" });
  const starved = runOf(0.7, { clusterId: "1" }, 1);
  assert.deepEqual(idle.warnings, []);
  assert.deepEqual(runOf(0.7, {}).warnings, []);

  const merged = mergeResults([
    { file: "a", result: idle },
    { file: "b", result: starved },
  ]);
  assert.match(merged.warnings.join("\n"), /^b: a generator waited for a processor 70 % of/m);
});

test("--peer commit does not build another project", () => {
  const cwd = tempDir();
  writeFileSync(join(cwd, "package.json"), JSON.stringify({ name: "shop" }, null, 2));
  for (const args of ["init", "add .", "-c user.name=a -c user.email=a@example.com commit -m a"]) {
    execFileSync("git", args.split(" "), { cwd, stdio: "pipe" });
  }

  const args = [serverEntry, "bench", "apply", "--peer=commit=HEAD"];
  const { status, stderr } = spawnSync(process.execPath, args, { cwd, encoding: "utf8" });

  assert.equal(status, 1);
  assert.match(stderr, /must run in a clone of Quorlet/);
  assert.deepEqual(readdirSync(cwd).sort(), [".git", "package.json"]);
});
