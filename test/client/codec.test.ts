// json(schema) applies a transform once, and writes only what it can read back.
import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { noLease } from "../../src/base/brand.ts";
import { json } from "../../src/client/codec.ts";
import { type Bytes, toBytes } from "../../src/client/requests.ts";
import { KeyValue } from "../../src/client/results.ts";

const stored = (value: Bytes): KeyValue =>
  new KeyValue({
    key: toBytes("config"),
    value: toBytes(value),
    createRevision: 1,
    modRevision: 1,
    version: 1,
    lease: noLease,
  });

test("a schema transform is applied only once", () => {
  const rows: readonly [z.ZodType, unknown, unknown][] = [
    [z.number().transform((seconds) => seconds * 1000), 5, 5000],
    [z.string().transform((text) => text.split(",")), "a,b", ["a", "b"]],
    [z.string().transform((text) => BigInt(text)), "7", 7n],
    [z.coerce.date(), new Date(5), new Date(5)],
    [z.looseObject({}).transform((all) => new Set(Object.keys(all))), { a: 1 }, new Set(["a"])],
    [z.custom<number[]>().transform((list) => list.reverse()), [1, 2], [2, 1]],
  ];
  for (const [schema, input, output] of rows) {
    const codec = json(schema);
    assert.deepEqual(stored(codec.encode(input)).as(codec), output);
  }
});

test("generated defaults are stored, and stripped fields are not", () => {
  const codec = json(z.object({ id: z.number().default(Math.random), name: z.string() }));
  const user = { name: "ann", password: "secret" };
  assert.match(String(codec.encode(user)), /^\{"id":[^,]+,"name":"ann"\}$/);
});

test("a value that could not be read back is rejected", () => {
  assert.throws(
    () => json(z.object({ at: z.date() })).encode({ at: new Date() }),
    /^TypeError: .*read back from JSON: at: /,
  );
  assert.throws(() => json(z.number().refine(async () => true)).encode(1), /asynchronous/);
});

test("decoding errors name the key and the path", () => {
  const codec = json(z.object({ ports: z.array(z.number()) }));
  assert.throws(() => stored('{"ports":[1,"x"]}').as(codec), /^TypeError: .*"config".*ports\.1: /);
  assert.throws(() => stored("{").json(), /^SyntaxError: .*"config"/);
});
