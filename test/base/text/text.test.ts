// Text files as various editors and shells save them are decoded, or rejected with a remedy.
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeChunks, decodeText } from "../../../src/base/text/text.ts";

const text = "name: käse\r\n# 象\r\n";
const utf16 = (content: string): Buffer => Buffer.from(content, "utf16le");

const supported: readonly [what: string, bytes: Buffer][] = [
  ["UTF-8", Buffer.from(text)],
  ["UTF-8 with a mark", Buffer.from(`\ufeff${text}`)],
  ["UTF-16LE with a mark", utf16(`\ufeff${text}`)],
  ["UTF-16BE with a mark", utf16(`\ufeff${text}`).swap16()],
];

test("UTF-8, and UTF-16 with a byte order mark, are decoded", () => {
  for (const [what, bytes] of supported) assert.equal(decodeText(bytes), text, what);
  assert.equal(decodeText(new Uint8Array(0)), "");
});

test("a character may span two chunks", () => {
  for (const [what, bytes] of supported) {
    for (let at = 3; at < bytes.length; at++) {
      const pieces = [...decodeChunks([bytes.subarray(0, at), bytes.subarray(at)])];
      assert.equal(pieces.join(""), text, `${what}, split at ${at}`);
    }
  }
});

test("any other encoding is rejected", () => {
  const rows: readonly [what: string, bytes: Uint8Array][] = [
    ["Latin-1", Buffer.from("a: käse", "latin1")],
    ["UTF-16LE without a mark", utf16("a: 1")],
    ["UTF-16BE without a mark", utf16("a: 1").swap16()],
    ["UTF-32LE", Uint8Array.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0)],
    ["UTF-32BE", Uint8Array.of(0, 0, 0xfe, 0xff, 0, 0, 0, 0x61)],
    ["truncated UTF-16", utf16("\ufeffa: 1").subarray(0, 7)],
  ];

  for (const [what, bytes] of rows) {
    assert.throws(() => decodeText(bytes), /save the file as UTF-8$/, what);
  }
});

test("the error for valid UTF-8 with a NUL byte names that byte", () => {
  assert.throws(() => decodeText(Buffer.from("a: 1\0")), { message: /^the text contains a NUL/ });
});
