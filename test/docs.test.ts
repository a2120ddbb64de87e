// The manual's links and source paths are valid, and the README lists every page.
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { projectRoot } from "./support/paths.ts";

const manual = readdirSync(join(projectRoot, "src/docs"), { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".md"))
  .map((name) => join("src/docs", name));

const exists = (path: string): boolean => existsSync(join(projectRoot, path));

function matchesIn(page: string, pattern: RegExp): string[] {
  const text = readFileSync(join(projectRoot, page), "utf8");
  return [...text.matchAll(pattern)].map((match) => match[1] ?? "");
}

const linksIn = (page: string): string[] => matchesIn(page, /\]\((?![a-z]+:)([^)\s]+)\)/g);

const anchorsIn = (page: string): string[] =>
  matchesIn(page, /^#+ (.*)$/gm).map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, "")
      .replaceAll(" ", "-"),
  );

function isValid(page: string, link: string): boolean {
  const [path, anchor] = link.split("#");
  const target = path ? join(dirname(page), path) : page;
  return exists(target) && (anchor === undefined || anchorsIn(target).includes(anchor));
}

test("every link leads to an existing file and heading", () => {
  const broken = ["README.md", ...manual].flatMap((page) =>
    linksIn(page)
      .filter((link) => !isValid(page, link))
      .map((link) => `${page}: ${link}`),
  );
  assert.deepEqual(broken, []);
});

test("every source file that the internals pages name exists", () => {
  const missing = manual
    .filter((page) => page.includes("internals"))
    .flatMap((page) => matchesIn(page, /`(\w+\/[\w/.]+\.tsx?)`/g))
    .filter((path) => !exists(path) && !exists(join("src", path)));
  assert.deepEqual(missing, []);
});

test("the README links to every page", () => {
  const linked = new Set(linksIn("README.md").map((link) => join(link)));
  assert.deepEqual(
    manual.filter((page) => !linked.has(page)),
    [],
  );
});
