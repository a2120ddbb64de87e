// The format of the JSON log, which programs of users parse.
import assert from "node:assert/strict";
import { test } from "node:test";
import { formatLine } from "../../src/base/system.ts";

test("a JSON log line escapes its texts, and keeps a field with the name of a standard key", () => {
  const fields = { level: "x", ts: 1.5, msg: true, ratio: Number.NaN, err: 'a "b"\n\u001b' };
  assert.equal(
    formatLine.json({ time: new Date(0), level: "warn", caller: "m\\1", message: "é\t", fields }),
    String.raw`{"level":"warn","ts":"1970-01-01T00:00:00.000Z","caller":"m\\1",` +
      String.raw`"level":"x","ts":1.5,"msg":true,"ratio":null,"err":"a \"b\"\n\u001b","msg":"é\t"}` +
      "\n",
  );
});

test("a JSON log line prints IDs in hexadecimal", () => {
  const record = { time: new Date(0), caller: "m1", message: "hi", fields: { id: 255n } };
  assert.equal(
    formatLine.json({ ...record, level: "info" }),
    '{"level":"info","ts":"1970-01-01T00:00:00.000Z","caller":"m1","id":"ff","msg":"hi"}\n',
  );
});
