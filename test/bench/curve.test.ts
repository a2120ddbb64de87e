// Lists become curves: their answer, charts and CSV file, and the comparison of two of them.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Command } from "commander";
import { readSides } from "../../bench/compare.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { takeLists, withLists } from "../../bench/lists.ts";
import { clusterFlags, conditionFlags, loadFlags } from "../../bench/options.ts";
import { answerLines, buildAnswer } from "../../bench/report/answer.ts";
import { formatCsv } from "../../bench/report/csv.ts";
import { htmlReport } from "../../bench/report/html.ts";
import { ratioPicture } from "../../bench/report/picture.ts";
import type { BenchResult } from "../../bench/result.ts";
import { buildLabel, separateBySettings } from "../../bench/sides.ts";
import { startedSetup } from "../../bench/targets/setup.ts";
import { violations } from "../../bench/thresholds.ts";
import { resultOf } from "./support.ts";

const rounds = (perSec: number, changes: Partial<BenchResult>): readonly BenchResult[] =>
  [0.99, 1, 1.01].map((factor, round) => resultOf({ round, perSec: factor * perSec, ...changes }));

/** The large values saturate the cluster with fewer clients. */
const curve = (name: string, factor: number, changes = {}): readonly BenchResult[] =>
  Object.entries({ 256: [1_000, 6_000, 20_000, 21_000], 4096: [900, 5_000, 5_200, 4_000] }).flatMap(
    ([size, rates]) =>
      rates.flatMap((perSec, at) => {
        const options = { clients: 10 ** at, valSize: Number(size) };
        const row = `put${size === "256" ? "" : ` ${size} B`} × ${options.clients}`;
        return rounds(factor * perSec, { name, row, options, ...changes });
      }),
  );

const textOf = (results: readonly BenchResult[]): string =>
  answerLines(buildAnswer(results)).join(" ").replace(/ +/g, " ");

test("lists are divided into the variants of the cluster and those of the load", () => {
  const parse = (line: string): Record<string, unknown> => {
    const command = new Command().exitOverride().configureOutput({ writeErr: () => {} });
    for (const flag of withLists([...loadFlags("put"), ...clusterFlags(), ...conditionFlags()])) {
      command.addOption(flag);
    }
    takeLists(command.parse(line.split(" "), { from: "user" }));
    return command.opts();
  };

  const { variants, loadVariants, members } = parse("--rtt 0,5ms --clients 1,10 --members 5");
  assert.deepEqual(variants, [{ rtt: 0 }, { rtt: 5 }]);
  assert.deepEqual(loadVariants, [{ clients: 1 }, { clients: 10 }]);
  assert.equal(members, 5);

  assert.throws(() => parse("--rate 10,000"), /A comma separates values/);
  assert.throws(() => parse("--clients 1,,2"), /must be an integer/);
  assert.throws(() => parse("--clients 2,2"), /only once/);
});

test("the answer names the highest rate, the saturation and the ratios, in any order of the lists", () => {
  const results = [...curve("a", 1), ...curve("b", 0.5)];
  assert.match(
    textOf(results),
    / 100 clients, 256 B 20000 4.00 10000 4.00 2.00× \(1.94-2.06\) .* With 256 B, the rate stayed level from 20000 ops\/s for 100 clients to 21000 ops\/s for 1000 clients. With 4096 B, the rate fell by 23% from 5200 ops\/s for 100 clients to 4000 ops\/s for 1000 clients. Against b, a won in throughput \(8 of 8 cases, closest 2.00×: [^)]*\).$/,
  );

  const small = curve("a", 1).slice(0, 9);
  assert.equal(textOf(small.toReversed()), textOf(small));
  assert.match(
    textOf(small),
    /ratio to 1000 ops\/s .* 6.00× .* still rose from 6000 ops\/s for 10 clients to 20000 ops\/s for 100/,
  );
});

test("a fall is measured from the peak, even if the rate was already low before the last load", () => {
  const results = [1_000, 9_000, 2_000, 2_000].flatMap((perSec, at) => {
    const clients = 10 ** at;
    return rounds(perSec, { row: `put × ${clients}`, options: { clients } });
  });

  const text = textOf(results);

  assert.match(text, /fell by 78% from 9000 ops\/s for 10 clients to 2000 ops\/s for 1000 clients/);
});

test("a cluster that achieves each of several similar rates is not called saturated", () => {
  const answerFor = (...achieved: readonly number[]): string =>
    textOf(
      [500, 1_000, 1_100].flatMap((rate, at) =>
        rounds(achieved[at] ?? 0, { row: `put ${rate}/s × 200`, clients: 200, options: { rate } }),
      ),
    );

  assert.match(
    answerFor(500, 1_000, 1_100),
    /The rate still rose from 1000 ops\/s .* to 1100 ops\/s/,
  );
  assert.match(answerFor(500, 1_000, 1_010), /stayed level from 1000 ops\/s for 1000\/s/);
});

test("compare names the loads that only one file has", () => {
  const [before = "", after = ""] = [10, 20].map((most) => {
    const file = join(tempDir(), `${most}`);
    const runs = [1, most].map((clients) => resultOf({ row: `put × ${clients}` }));
    writeFileSync(file, JSON.stringify(runs));
    return file;
  });

  const warnings: string[] = [];
  readSides(before, after, (text) => warnings.push(text));
  assert.deepEqual(warnings, [`Left out of ${before}: put × 10`, `Left out of ${after}: put × 20`]);
});

test("the answer for eight points fits a terminal, however many warnings there are", () => {
  const warnings = ["one", "two", "three", "four", "five"].map((word) => `${word} `.repeat(12));
  const lines = answerLines(
    buildAnswer([...curve("quorlet", 10, { warnings }), ...curve("etcd 3.5.30", 15)]),
  );
  assert.ok(lines.length <= 23 && lines.every(({ length }) => length <= 80), lines.join("\n"));
  assert.match(lines.join(" "), /lost in throughput .* more warnings.$/);
});

test("a long answer omits its empty line to make room for the warnings", () => {
  const table = { title: "put", head: ["point"], rows: Array(8).fill(["row"]), note: "A note." };
  const sentences = Array(5).fill("A sentence.");
  const lines = answerLines({
    targetLines: [],
    tables: [table],
    sentences,
    warnings: ["one", "two", "three"],
    bottlenecks: [],
  });
  assert.equal(lines.length, 18, lines.join("\n"));
});

test("the answer does not describe an existing cluster, whose notices need the lines", () => {
  const setup = startedSetup("Quorlet 1.0.0", { members: 3 }, "processes");
  const titleOf = (changes: object) =>
    buildAnswer(curve("a", 1, { setup: { ...setup, ...changes } })).tables[0]?.title ?? "";
  assert.match(titleOf({}), /^put on Quorlet 1.0.0/);
  assert.equal(titleOf({ clusterId: "1" }), "put");
});

test("the files of a loop give the chart of a list", () => {
  const setupOf = ({ members = 3 }: { members?: number; batch?: number }) =>
    startedSetup("Quorlet 1.0.0", { members }, "threads");
  const settings = [
    [{ batch: 1 }, { batch: 10 }],
    [{ members: 1 }, { members: 3 }],
  ];

  for (const variants of settings) {
    const loop = variants.flatMap((options) => rounds(100, { options, setup: setupOf(options) }));
    const list = variants.flatMap((options) =>
      rounds(100, { options, setup: setupOf(options), ...buildLabel("a", options) }),
    );
    assert.equal(ratioPicture(separateBySettings(loop)), ratioPicture(list));
    assert.equal(ratioPicture(list).match(/<polyline/g)?.length, 3);
  }
});

test("the report begins with the answer and its charts, and shows one round over time", () => {
  const page = htmlReport([...curve("a", 1), ...curve("b", 0.5)]);
  assert.match(
    page,
    /<\/h1>\n<p class="verdict">a was fastest[^<]*<\/p>\s*<div class="charts"><svg/,
  );

  const [, summary = "", , , overTime = ""] = page.split("<svg ");
  assert.equal(summary.match(/<polyline/g)?.length, 4);
  assert.equal(overTime.match(/<polyline/g)?.length, 2);
  assert.doesNotMatch(page, /NaN|Infinity|undefined/);
});

test("the CSV file has a row for each point, and labels stay text", () => {
  const lines = formatCsv([...curve("a", 1), ...curve("b", 0.5)]).split("\r\n");
  assert.equal(lines.length, 1 + 16 + 1);
  assert.match(
    lines[1] ?? "",
    /^"a",,"put x 1",,1,,256,0,,,3,1000,990,1010,2,4,10,80,0,2,1.94\d*,2.05\d*,$/,
  );

  const labels = {
    '=A1&"x"': `"'=A1&""x"""`,
    "1.10": `"'1.10"`,
    "\t@a": `"'\t@a"`,
    "a,\nb": `"a,\nb"`,
  };
  for (const [name, cell] of Object.entries(labels)) {
    assert.ok(formatCsv([resultOf({ name })]).includes(`\r\n${cell},`), name);
  }

  assert.match(formatCsv([resultOf({ name: "größer" })]), /^\uFEFFcluster,/);
});

test("compare pairs the values of two lists, and names what it leaves out", () => {
  const compare = (...files: readonly Readonly<Record<number, number>>[]) => {
    const [before = "", after = ""] = files.map((rates, at) => {
      const file = join(tempDir(), at === 0 ? "before" : "after");
      const runs = Object.entries(rates).flatMap(([members, perSec], _, all) => {
        const options = { members: Number(members) };
        const machine = { ...resultOf().machine, date: `${at}` };
        return rounds(perSec, {
          options,
          setup: startedSetup("Quorlet 1.0.0", options, "threads"),
          machine,
          ...buildLabel("a", all.length > 1 ? options : undefined),
        });
      });
      writeFileSync(file, runs.map((run) => JSON.stringify(run)).join("\n"));
      return file;
    });
    const warnings: string[] = [];
    return { results: readSides(before, after, (text) => warnings.push(text)), warnings };
  };

  const { results, warnings } = compare({ 1: 800, 3: 400, 5: 300 }, { 1: 800, 3: 100 });
  assert.match(
    textOf(results),
    /Against before, after lost in throughput \(0.25×: 100 ops\/s against 400 ops\/s for 3 members\)/,
  );
  assert.match(warnings.join(), /^Left out of .*before: a \(5 members\)$/);
  assert.match(violations(results, { minRate: 500 }).join(), /^after \(3 members\): [^;]*$/);

  assert.match(
    textOf(compare({ 1: 800, 3: 400 }, { 3: 200 }).results),
    /lost in throughput \(0.50×: 200 ops\/s against 400 ops\/s\)/,
  );
});
