// A closed or blocked log output does not affect the process.
import assert from "node:assert/strict";
import { test } from "node:test";
import { lineWriter } from "../../src/base/lineWriter.ts";

const rejection = (code: string): Error => Object.assign(new Error(code), { code });

test("a line is written whole, in as many pieces as the reader takes", () => {
  let taken = "";
  let isFull = false;
  const write = lineWriter((bytes) => {
    isFull = !isFull;
    if (isFull) throw rejection("EAGAIN");
    const piece = bytes.subarray(0, 4);
    taken += Buffer.from(piece).toString();
    return piece.length;
  });
  write("a line\n");
  write("käse\n");
  assert.equal(taken, "a line\nkäse\n");
});

test("what cannot be written is dropped, and later lines come through again", () => {
  for (const code of ["EPIPE", "ENOSPC", "EBADF", "EAGAIN"]) {
    let tries = 0;
    let isBroken = true;
    const taken: string[] = [];
    const write = lineWriter((bytes) => {
      tries++;
      if (isBroken) throw rejection(code);
      taken.push(Buffer.from(bytes).toString());
      return bytes.length;
    });
    write("first\n");
    const [first] = [tries];
    write("second\n");
    assert.equal(tries, first + 1, `${code}: nobody waits twice for one reader`);
    isBroken = false;
    write("third\n");
    assert.deepEqual(taken, ["third\n"], code);
  }
});
