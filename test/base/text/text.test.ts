// Text files as various editors and shells save them are decoded, or rejected with a reason.
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeText, TextEncodingError } from "../../../src/base/text/text.ts";

const text = "name: käse\r\n# 象\r\n";
const utf16 = (mark: string): Buffer => Buffer.from(mark + text, "utf16le");

test("UTF-8 and UTF-16 are decoded with and without a byte-order mark", () => {
  const rows: readonly [what: string, bytes: Uint8Array][] = [
    ["UTF-8", Buffer.from(text)],
    ["UTF-8 with a mark", Buffer.from(`\ufeff${text}`)],
    ["UTF-16", utf16("\ufeff")],
    ["UTF-16 without a mark", utf16("")],
    ["UTF-16, higher byte first", utf16("\ufeff").swap16()],
    ["UTF-16, higher byte first, without a mark", utf16("").swap16()],
  ];

  for (const [what, bytes] of rows) assert.equal(decodeText(bytes), text, what);
  assert.equal(decodeText(new Uint8Array(0)), "");
});

test("text in an ambiguous encoding is rejected with its line number", () => {
  const rows: readonly [bytes: Uint8Array, reason: RegExp][] = [
    [Buffer.from("a: ä\nb: 1\n", "latin1"), /^line 1 is not UTF-8/],
    [Buffer.from("a: 1\r\nb: käse", "latin1"), /^line 2 is not UTF-8 .* save the file as UTF-8$/],
    [Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), /UTF-32/],
    [Buffer.from([0, 0, 0xfe, 0xff, 0, 0, 0, 0x61]), /UTF-32/],
    [utf16("\ufeff").subarray(0, 7), /starts as UTF-16/],
  ];

  for (const [bytes, reason] of rows) {
    assert.throws(
      () => decodeText(bytes),
      (error) => error instanceof TextEncodingError && reason.test(error.message),
      String(reason),
    );
  }
});

test("a legacy code page is accepted where only ASCII is significant", () => {
  const note = Buffer.from("issued by Käse\n-----BEGIN", "latin1");
  assert.equal(decodeText(note, "latin1"), "issued by Käse\n-----BEGIN");
  assert.equal(decodeText(Buffer.from("Käse"), "latin1"), "Käse");
});
