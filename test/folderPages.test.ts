// Every module has an entry page, and the files and headings that these pages name exist.
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { findLongLines } from "./generate/wrap.ts";
import { projectRoot } from "./support/paths.ts";

const index = join("src", "README.md");
const modules = listFolders("src").filter((folder) => folder !== join("src", "docs"));
const requiredPages = [...modules, "bench", "test", "workers"].map(pageOf);
const subfolderPages = modules.flatMap(listFolders).map(pageOf).filter(exists);
const folderPages = [...requiredPages.filter(exists), ...subfolderPages];
const allPages = [index, ...folderPages];

function pageOf(folder: string): string {
  return join(folder, "README.md");
}

function exists(path: string): boolean {
  return existsSync(join(projectRoot, path));
}

function listFolders(parent: string): string[] {
  return readdirSync(join(projectRoot, parent), { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map((entry) => join(parent, entry.name));
}

function readPage(page: string): string {
  return readFileSync(join(projectRoot, page), "utf8");
}

function findMatches(page: string, pattern: RegExp): string[] {
  return [...readPage(page).matchAll(pattern)].map((match) => match[1] ?? "");
}

/** A code span names a file if it has an extension, and a folder if it ends with a slash. */
function findPaths(page: string): string[] {
  return findMatches(page, /`((?:\w|\.config\/)[\w/.-]*(?:\.tsx?|\.mjs|\.md|\/))`/g);
}

function findLinks(page: string): string[] {
  return findMatches(page, /\]\((?![a-z]+:)([^)\s]+)\)/g);
}

function findAnchors(page: string): string[] {
  return findMatches(page, /^#+ (.*)$/gm).map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, "")
      .replaceAll(" ", "-"),
  );
}

function isValidLink(page: string, link: string): boolean {
  const [path, anchor] = link.split("#");
  const target = path ? join(dirname(page), path) : page;
  return exists(target) && (anchor === undefined || findAnchors(target).includes(anchor));
}

test("every module has an entry page", () => {
  const missing = requiredPages.filter((page) => !exists(page));

  assert.deepEqual(missing, []);
});

test("the index links to every entry page", () => {
  const linked = new Set(findLinks(index).map((link) => join("src", link)));

  const unlinked = folderPages.filter((page) => !linked.has(page));

  assert.deepEqual(unlinked, []);
});

test("every entry page names three files to read first", () => {
  const numberedFile = /^\d\. `(.+?)`/gm;

  const incomplete = folderPages.filter((page) => findMatches(page, numberedFile).length !== 3);

  assert.deepEqual(incomplete, []);
});

test("every file and folder that an entry page names exists", () => {
  const missing = allPages.flatMap((page) =>
    findPaths(page)
      .filter((path) => !exists(join(dirname(page), path)) && !exists(path))
      .map((path) => `${page}: ${path}`),
  );

  assert.deepEqual(missing, []);
});

test("every link of an entry page leads to an existing file and heading", () => {
  const broken = allPages.flatMap((page) =>
    findLinks(page)
      .filter((link) => !isValidLink(page, link))
      .map((link) => `${page}: ${link}`),
  );

  assert.deepEqual(broken, []);
});

test("the entry pages are wrapped at 100 columns", () => {
  const tooLong = allPages.flatMap((page) =>
    findLongLines(readPage(page)).map((line) => `${page}:${line}`),
  );

  assert.deepEqual(tooLong, []);
});
