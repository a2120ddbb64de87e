// The page never changes a byte that it shows or edits.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { fromLatin1, toLatin1 } from "../../src/base/bytes.ts";
import { KeyTree } from "../../src/ui/keys/keyTree.ts";
import { escapeBytes, shownKey, unescapeBytes } from "../../src/ui/text/byteText.ts";
import { counted } from "../../src/ui/text/numbers.ts";
import {
  createDraft,
  createEscapedDraft,
  encodeDraft,
  excerptChange,
  textIn,
} from "../../src/ui/text/valueText.ts";

test("escaped keys and edited values convert back to their original bytes", async () => {
  const parts = [
    "\\",
    "x",
    "41",
    "\r",
    "\n",
    "\0",
    "\xff",
    "\xc3\xa4",
    "\xef\xbb\xbf",
    "\xe2\x80\xae",
  ];

  const property = fc.property(fc.string({ unit: fc.constantFrom(...parts) }), (latin1) => {
    assert.equal(unescapeBytes(escapeBytes(latin1)), latin1);
    assert.doesNotMatch(escapeBytes(latin1), /\p{C}/u);
    const draft = createDraft(fromLatin1(latin1));
    assert.equal(toLatin1(encodeDraft(draft)), latin1);
    assert.doesNotMatch(draft.text, /\r/);
    assert.equal(toLatin1(encodeDraft(createEscapedDraft(fromLatin1(latin1)))), latin1);
  });

  await fc.assert(property, { numRuns: 3_000 });
  assert.equal(shownKey(" a b "), "\\x20a b\\x20");
});

test("JSON is indented and keeps its numbers", async () => {
  const indented = (json: string): string => textIn("JSON", Buffer.from(json));
  const property = fc.property(fc.array(fc.jsonValue({ maxDepth: 4 })), (value) => {
    assert.equal(indented(JSON.stringify(value)), JSON.stringify(value, undefined, 2));
  });
  await fc.assert(property);

  assert.equal(indented("[ 9007199254740993,1.0]"), "[\n  9007199254740993,\n  1.0\n]");
  assert.ok(indented("[".repeat(10_000) + "]".repeat(10_000)).length < 1_000_000);
});

test("the excerpt of a change splits no character, and escapes bytes", () => {
  const excerptOf = (before: string, after: string, encoding: BufferEncoding) =>
    excerptChange(Buffer.from(before, encoding), Buffer.from(after, encoding)).excerpt;

  assert.deepEqual(excerptOf("a😀\n", "a😁\n", "utf8"), { head: "a", middle: "😁", tail: "\\x0a" });
  assert.deepEqual(excerptOf(`${"x".repeat(300)}\xfe`, `${"x".repeat(300)}\xff`, "latin1"), {
    head: `…${"x".repeat(40)}`,
    middle: "\\xff",
    tail: "",
  });
});

test("reloading the key tree leaves no gaps", async () => {
  let keys = [..."aceg"];
  const tree = new KeyTree(async ({ from }) => {
    const rest = keys.filter((key) => key >= from);
    return { items: rest.slice(0, 2).map((key) => ({ kind: "key", key })), next: rest[2] };
  });

  async function rowsAfter(from: string): Promise<string> {
    await tree.load({ prefix: "", from }, new AbortController().signal);
    return tree.rows.value.map(({ entry }) => entry?.key ?? "…").join("");
  }

  assert.equal(await rowsAfter(""), "ac…");
  assert.equal(await rowsAfter("e"), "aceg");

  keys = [..."bceg"];
  assert.equal(await rowsAfter(""), "bceg");

  keys = [..."bcdeg"];
  assert.equal(await rowsAfter(""), "bc…");
  assert.equal(await rowsAfter("g"), "bc…");
});

test("a noun agrees with its number as that is shown", () => {
  const texts = [0, 1, 1.04, 1.5, 1_001].map((count) => counted(count, "write"));

  assert.deepEqual(texts, ["0 writes", "1 write", "1 write", "1.5 writes", "1,001 writes"]);
  assert.equal(counted(2, "prefix", "prefixes"), "2 prefixes");
});
