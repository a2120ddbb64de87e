// json(schema) applies a transform once, and writes only what it can read back.
import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { noLease } from "../../src/base/brand.ts";
import { json } from "../../src/client/codec.ts";
import { type Bytes, toBytes } from "../../src/client/requests.ts";
import { KeyValue } from "../../src/client/results.ts";
import { op } from "../../src/client/txn.ts";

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

test("a field whose contents JSON would lose is rejected", () => {
  for (const codec of [json(), json(z.unknown())]) {
    for (const field of [Number.NaN, 1 / 0, new Map([[1, 2]]), new Set([1]), Promise.resolve(1)])
      assert.throws(
        () => codec.encode({ field }),
        /^TypeError: .*received \w+ in the field "field"/,
      );
    const kept = { a: null, b: {}, c: undefined, d: new Date(0) };
    assert.equal(codec.encode(kept), JSON.stringify(kept));
  }
  const limit = json(z.any().transform((value) => value ?? 1 / 0));
  assert.equal(limit.encode(1 / 0), "null");
});

test("a decoded object with a converted field is rejected wherever it has been moved", () => {
  const codec = json(z.array(z.object({ price: z.number().transform((price) => price * 100) })));
  const items = stored('[{"price":1},{"price":2}]').as(codec);
  assert.throws(() => codec.encode(items.slice(1)), /value\.0\.price was read as 200, .* 20000;/);
  assert.equal(codec.encode([{ price: 200 }]), '[{"price":200}]');
});

test("a converted field is found beside a field that has changed its type", (t) => {
  const warn = t.mock.method(process, "emitWarning", () => {});
  const tags = z.string().transform((text) => text.split(","));
  const codec = json(z.object({ tags, hold: z.number().transform((seconds) => seconds * 1000) }));
  const show = stored('{"tags":"a,b","hold":5}').as(codec);
  const value = codec.encode({ ...show, tags: "a" });
  op.put("config", value);
  assert.match(`${warn.mock.calls[0]?.arguments[0]}`, /"config": value\.hold was read as 5000/);
});

test("decoding errors name the key and the path", () => {
  const codec = json(z.object({ ports: z.array(z.number()) }));
  assert.throws(() => stored('{"ports":[1,"x"]}').as(codec), /^TypeError: .*"config".*ports\.1: /);
  assert.throws(() => stored("{").json(), /^SyntaxError: .*"config"/);
});
