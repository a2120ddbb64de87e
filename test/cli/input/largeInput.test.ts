// Input that is larger than the number of arguments that a call can have.
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { printTable } from "../../../src/cli/output/table.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { projectRoot } from "../../support/paths.ts";

test("a table prints 140,000 rows, and is rejected if padding makes it too large", () => {
  const rows = Array.from({ length: 140_000 }, (_, i) => [`${i}`]);
  const print = () => printTable({ simple: () => [], table: () => ({ head: ["N"], rows }) }, true);
  assert.equal(print()?.split("\n").length, rows.length + 5);

  rows.push(["x".repeat(10_000)]);
  assert.throws(print, /the table is too large/);
});

test("pages and scan continue after a key of 200 kB", async () => {
  await using cluster = await Cluster.start({ members: 1 });
  const client = cluster.client();
  for (const letter of "ab") await client.put(letter.repeat(200_000), "");

  let count = 0;
  for await (const page of client.pages({ all: true }, { size: 1 })) count += page.pairs.length;
  for await (const _ of client.scan({ all: true })) count++;

  assert.equal(count, 4);
});

test("code that handles users' data does not spread it into the arguments of a built-in", () => {
  const spread =
    /(Math\.(max|min)|\.(push|unshift|of|fromCharCode|fromCodePoint))\(\s*([\w.]+(\(\w*\))?,\s*)*\.\.\./;
  const folders =
    "src/admin/check src/admin/import src/admin/text src/cli/commands src/cli/output src/client bench bench/report";

  for (const folder of folders.split(" ")) {
    const recursive = folder.startsWith("src/");
    for (const file of readdirSync(join(projectRoot, folder), { recursive, encoding: "utf8" })) {
      // The client's connections handle no lists of users' data.
      if (!file.endsWith(".ts") || dirname(file) === "connection") continue;
      const found = spread.exec(readFileSync(join(projectRoot, folder, file), "utf8"))?.[0];
      assert.equal(found, undefined, `${folder}/${file}: use a loop, maxOf or minOf`);
    }
  }
});
