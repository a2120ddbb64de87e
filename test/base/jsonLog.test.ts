// The JSON log has the format of earlier releases, which wrote it with pino.
import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { pino } from "pino";
import { escapeLine } from "../../src/base/controlCharacters.ts";
import { formatLine } from "../../src/base/system.ts";

test("a JSON log line equals pino's, also if a field has the name of a standard key", () => {
  const time = new Date(0);
  const text = fc.oneof(fc.string({ unit: "binary" }), fc.string({ unit: "binary-ascii" }));
  const name = fc.constantFrom("level", "ts", "caller", "msg", "err", "member-id", "7");
  const anyFields = fc.dictionary(name, fc.oneof(text, fc.double(), fc.boolean()));
  const check = (
    caller: string,
    message: string,
    fields: Record<string, string | number | boolean>,
  ): void => {
    let expected = "";
    const write = (line: string): void => {
      expected = escapeLine(line);
    };
    const timestamp = (): string => `,"ts":"${time.toISOString()}"`;
    const formatters = { level: (level: string) => ({ level }) };
    pino({ base: { caller }, timestamp, formatters }, { write }).warn(fields, message);
    assert.equal(formatLine.json({ time, level: "warn", caller, message, fields }), expected);
  };
  fc.assert(fc.property(text, text, anyFields, check), { seed: 1, numRuns: 500 });
});

test("a JSON log line prints IDs in hexadecimal", () => {
  const record = { time: new Date(0), caller: "m1", message: "hi", fields: { id: 255n } };
  assert.equal(
    formatLine.json({ ...record, level: "info" }),
    '{"level":"info","ts":"1970-01-01T00:00:00.000Z","caller":"m1","id":"ff","msg":"hi"}\n',
  );
});
