// The manual's links and source paths are valid, also in the npm package, the index lists every
// page, and the prose is wrapped.
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, sep } from "node:path";
import { test } from "node:test";
import { findLongLines, wrapProse } from "./generate/wrap.ts";
import { projectRoot } from "./support/paths.ts";

const manual = readdirSync(join(projectRoot, "src/docs"), { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".md"))
  .map((name) => join("src/docs", name));
const packedPages = ["README.md", "bench/results/README.md", ...manual];
const allPages = [
  ...packedPages,
  ".github/CONTRIBUTING.md",
  ".github/SECURITY.md",
  "test/traps.md",
  "test/client/simulator/README.md",
  "test/e2e/wire/released/README.md",
];

const exists = (path: string): boolean => existsSync(join(projectRoot, path));

function matchesIn(page: string, pattern: RegExp): string[] {
  const text = readFileSync(join(projectRoot, page), "utf8");
  return [...text.matchAll(pattern)].map((match) => match[1] ?? "");
}

const linksIn = (page: string): string[] =>
  matchesIn(page, /(?:\]\(|<img src=")(?![a-z]+:)([^)"\s]+)[)"]/g);

const anchorsIn = (page: string): string[] =>
  matchesIn(page, /^#+ (.*)$/gm).map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, "")
      .replaceAll(" ", "-"),
  );

function targetOf(page: string, link: string): string {
  const [path] = link.split("#");
  return path ? join(dirname(page), path) : page;
}

function isValid(page: string, link: string): boolean {
  const [, anchor] = link.split("#");
  const target = targetOf(page, link);
  return exists(target) && (anchor === undefined || anchorsIn(target).includes(anchor));
}

test("every link leads to an existing file and heading", () => {
  const broken = allPages.flatMap((page) =>
    linksIn(page)
      .filter((link) => !isValid(page, link))
      .map((link) => `${page}: ${link}`),
  );
  assert.deepEqual(broken, []);
});

/** Whether an entry of package.json's `files` names the path or one of its directories. */
function covers(entry: string, path: string): boolean {
  const pattern = entry
    .replace(/^!/, "")
    .replaceAll(".", "\\.")
    .replaceAll("*", "[^/]*")
    .replace(/\{(.*?)\}/g, (_, names: string) => `(${names.replaceAll(",", "|")})`);
  return new RegExp(`^${pattern}(/|$)`).test(path.replaceAll(sep, "/"));
}

test("the pages in the npm package link only to files in that package", () => {
  const { files } = JSON.parse(readFileSync(join(projectRoot, "package.json"), "utf8"));
  // npm always packs the first three.
  const entries: readonly string[] = ["README.md", "LICENSE", "package.json", ...files];
  const isPacked = (path: string): boolean =>
    entries.findLast((entry) => covers(entry, path))?.startsWith("!") === false;
  assert.ok(!isPacked("src/main.ts"));

  const dead = packedPages.flatMap((page) =>
    linksIn(page)
      .filter((link) => !isPacked(targetOf(page, link)))
      .map((link) => `${page}: ${link}`),
  );

  assert.deepEqual(dead, []);
});

test("every source file that the internals pages name exists", () => {
  const missing = manual
    .filter((page) => page.includes("internals"))
    .flatMap((page) => matchesIn(page, /`(\w+\/[\w/.]+\.tsx?)`/g))
    .filter((path) => !exists(path) && !exists(join("src", path)));
  assert.deepEqual(missing, []);
});

test("the index links to every page", () => {
  const index = join("src/docs", "README.md");
  const linked = new Set([index, ...linksIn(index).map((link) => targetOf(index, link))]);
  assert.deepEqual(
    manual.filter((page) => !linked.has(page)),
    [],
  );
});

test("prose is wrapped at 100 columns", () => {
  const tooLong = allPages.flatMap((page) => {
    const text = readFileSync(join(projectRoot, page), "utf8");
    return findLongLines(text).map((line) => `${page}:${line}`);
  });
  assert.deepEqual(tooLong, []);
});

test("tables, code and single links are exempt from wrapping", () => {
  const full = "word ".repeat(19).trim();
  const long = `${full} overflow`;
  const exempt = [`| ${long} |`, "```", long, "```", `[${long}](page.md)`, ""].join("\n");
  const page = `${exempt}\n1. ${long}\n`;

  assert.deepEqual(findLongLines(page), [7]);
  assert.equal(wrapProse(page), `${exempt}\n1. ${full}\n   overflow\n`);
});
