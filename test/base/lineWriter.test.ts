// A closed or blocked log output does not affect the process.
import assert from "node:assert/strict";
import { test } from "node:test";
import { lineWriter } from "../../src/base/lineWriter.ts";

const rejection = (code: string): Error => Object.assign(new Error(code), { code });

test("a line is written completely despite partial writes", () => {
  let taken = "";
  let isFull = false;
  const write = lineWriter((bytes) => {
    isFull = !isFull;
    if (isFull) throw rejection("EAGAIN");
    const chunk = bytes.subarray(0, 4);
    taken += Buffer.from(chunk).toString();
    return chunk.length;
  });

  write("a line\n");
  write("käse\n");

  assert.equal(taken, "a line\nkäse\n");
});

test("a line that cannot be written is dropped, and later lines are written", () => {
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
    const first = tries;
    write("second\n");
    assert.equal(tries, first + 1, `${code}: nobody waits twice for one reader`);

    isBroken = false;
    write("third\n");
    assert.deepEqual(taken, ["third\n"], code);
  }
});
