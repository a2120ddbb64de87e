// The API reference has every public name, and shows how to call each method.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { projectRoot } from "../../support/paths.ts";
import { formatPage, loadDeclarations } from "./apiReference.ts";
import type { Declaration } from "./declarations.ts";
import { listExports, withProject } from "./entryPoints.ts";
import { adminPage, clientPage, clusterPage } from "./layout.ts";

const reference = [clientPage, adminPage, clusterPage]
  .map(({ file }) => readFileSync(join(projectRoot, "src/docs/reference", file), "utf8"))
  .join("");

function findSection(heading: string): string {
  const section = reference.split(/^#+ /m).find((text) => text.startsWith(`${heading}\n`));
  return section ?? assert.fail(`there is no section ${heading}`);
}

function findDeclaration(name: string): Declaration {
  return loadDeclarations().find((one) => one.name === name) ?? assert.fail(name);
}

test("the reference has every name that an entry point of the package exports", () => {
  const exports = withProject(listExports);

  const missing = exports.filter(({ entry, name }) => {
    const heading = name === "default" ? `Default export of ${entry}` : `(Class: |Type: )?${name}`;
    return !new RegExp(`^### ${heading}$|\`${name}\``, "m").test(reference);
  });

  assert.ok(exports.some(({ entry }) => entry === "quorlet/testing/teardown"));
  assert.deepEqual(
    missing.map(({ entry, name }) => `${entry}: ${name}`),
    [],
  );
});

test("a method shows its signature, its options and the fields of its result", () => {
  const section = findSection("client.getAll");

  assert.ok(section.includes("client.getAll(range: KeyRange, options?): Promise<RangeResult>"));
  for (const name of ["limit", "sortBy", "timeoutMs", "header", "pairs", "more", "count"]) {
    assert.ok(section.includes(`- \`${name}\``), name);
  }
});

test("a method names the options that an earlier one has described, and links to it", () => {
  assert.ok(findSection("client.lock").includes("The seconds until others can take over"));
  assert.ok(
    findSection("client.tryLock").includes("- `ttl`, `lease`, as in [`client.lock`](#clientlock)."),
  );
});

test("a method links to an earlier one that has the same result", () => {
  const line = "- Result: `PutResult`, as in [`client.put`](#clientput).";
  assert.ok(findSection("client.update").includes(line));
});

test("a method omits the options that have no effect", () => {
  assert.doesNotMatch(findSection("client.get"), /limit|sortBy|repeatable/);
});

test("a method omits the fields that it never fills", () => {
  assert.match(findSection("client.put"), /- `previous` \(\[`KeyValue/);
  assert.doesNotMatch(findSection("client.create"), /previous/);
  assert.doesNotMatch(findSection("client.history"), /previous/);
});

test("an operation links to the fields of its result", () => {
  assert.ok(findSection("op.get").includes("[`RangeResult`](#clientgetall)"));
});

test("a result without a description fails the generator", () => {
  const result = findDeclaration("RangeResult");
  const doc = { text: "", tags: [] };
  const all = loadDeclarations().map((one) => (one === result ? { ...result, doc } : one));

  assert.throws(() => formatPage(clientPage, all), /need a doc comment:\nRangeResult$/);
});

test("a new export or method of the client fails the generator until the layout has it", () => {
  const added = { ...findDeclaration("compare"), name: "added" };
  assert.throws(
    () => formatPage(clientPage, [...loadDeclarations(), added]),
    /need a place in layout.ts:\nquorlet:added$/,
  );

  const client = findDeclaration("Client");
  const callables = [...client.callables, ...added.callables];
  const all = loadDeclarations().map((one) => (one === client ? { ...client, callables } : one));
  assert.throws(() => formatPage(clientPage, all), /need a place in layout.ts:\nClient.compare$/);
});

test("a function or an option without a description fails the generator", () => {
  const doc = { text: "", tags: [] };
  const option = { name: "size", id: "size", type: "number", isOptional: true, doc, fields: [] };
  const options = [["options", [option]] as const];
  const callable = { name: "added", isStatic: false, doc, signatures: ["(): void"], options };
  const added = { ...findDeclaration("compare"), name: "added", callables: [callable] };

  assert.throws(() => formatPage(clientPage, [added]), /need a doc comment:\nadded\nadded: size$/);
});
