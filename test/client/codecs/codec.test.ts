// json(schema) applies a transform once, and writes only what it can read back.
import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { noLease } from "../../../src/base/brand.ts";
import { Prng } from "../../../src/base/prng.ts";
import { json } from "../../../src/client/codecs/codec.ts";
import { type Bytes, toBytes } from "../../../src/client/kv/requests.ts";
import { KeyValue } from "../../../src/client/kv/results.ts";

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
  const rows: readonly { schema: z.ZodType; input: unknown; output: unknown }[] = [
    { schema: z.string().transform((text) => text.split(",")), input: "a,b", output: ["a", "b"] },
    { schema: z.string().transform((text) => BigInt(text)), input: "7", output: 7n },
    { schema: z.coerce.date(), input: new Date(5), output: new Date(5) },
    {
      schema: z.looseObject({}).transform((all) => new Set(Object.keys(all))),
      input: { a: 1 },
      output: new Set(["a"]),
    },
  ];

  for (const { schema, input, output } of rows) {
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
    for (const field of [Number.NaN, 1 / 0, new Map([[1, 2]]), new Set([1]), Promise.resolve(1)]) {
      assert.throws(
        () => codec.encode({ field }),
        /^TypeError: .*received \w+ in the field "field"/,
      );
    }

    const kept = { a: null, b: {}, c: undefined, d: new Date(0) };
    assert.equal(codec.encode(kept), JSON.stringify(kept));
  }

  const limit = json(z.any().transform((value) => value ?? 1 / 0));
  assert.equal(limit.encode(1 / 0), "null");
});

test("a field that the schema derives again is accepted, but not a lost one beside it", () => {
  const schema = z.looseObject({ users: z.array(z.string()) }).transform((flag) => ({
    ...flag,
    derived: [new Set(flag.users), new RegExp(flag.users.join("|")), Number.NaN],
    generated: [Math.random(), new URL("http://a"), () => {}],
  }));

  for (const codec of [json(schema), json(schema, (flag) => flag)]) {
    const flag = { ...stored('{"users":["ann"]}').as(codec), users: ["ann", "bob"] };
    assert.deepEqual(stored(codec.encode(flag)).as(codec).derived[0], new Set(flag.users));

    const damaged = { ...flag, other: new Set([1]) };
    assert.throws(() => codec.encode(damaged), /Set in the field "other"/);
  }

  for (const move of [
    (set: Set<number>) => ({ set }),
    (set: Set<number>) => Array.from(set, (n) => n + 1),
  ]) {
    assert.throws(
      () => json(z.any().transform<unknown>(move)).encode(new Set([1])),
      /received Set/,
    );
  }
});

test("a RegExp that would be read back as another one is rejected", () => {
  const pattern = z.coerce.string().transform((source) => new RegExp(source));
  const codec = json(z.object({ pattern }));
  const rule = stored('{"pattern":"^a"}').as(codec);
  assert.throws(() => codec.encode(rule), /RegExp in the field "pattern"/);
});

test("a schema that would convert its own output again can read, but needs the inverse to write", () => {
  const ms = z.number().transform((seconds) => seconds * 1000);
  const tags = z.string().transform((text) => text.split(","));
  class Show {
    readonly delay: number;
    constructor(delay: number) {
      this.delay = delay;
    }
  }

  const rows: readonly [z.ZodType, input: unknown, subject: string][] = [
    [ms, 5, "this value"],
    [z.string().transform((path) => `${path}/`), "a", "this value"],
    [z.coerce.date().transform((at) => new Date(+at + 1)), 5, "this value"],
    [z.custom<number[]>().transform((list) => list.reverse()), [1, 2], 'field "0"'],
    [z.array(z.string()).transform((list) => [...list, "end"]), ["a"], 'field "2"'],
    [z.object({ all: z.array(z.object({ ms })) }), { all: [{ ms: 5 }] }, 'field "all.0.ms"'],
    [z.object({ tags, delay: ms }), { tags: "a,b", delay: 5 }, 'field "delay"'],
    [z.object({ id: z.coerce.bigint(), delay: ms }), { id: "1", delay: 5 }, 'field "delay"'],
    [z.object({ delay: ms }).transform(({ delay }) => new Show(delay)), { delay: 5 }, '"delay"'],
    [z.object({ id: z.number().default(Math.random), delay: ms }), { delay: 5 }, 'field "delay"'],
    [z.object({ s: ms.default(1) }).transform(({ s }) => ({ ms: s })), { s: 5 }, 'field "ms"'],
  ];

  for (const [schema, input, subject] of rows) {
    const codec = json(schema);
    assert.notEqual(stored(JSON.stringify(input)).as(codec), undefined);
    const message = new RegExp(`${subject} again .*json\\(schema, inverse\\)`);
    assert.throws(() => codec.encode(input), { name: "TypeError", message });
  }
});

test("a field that the schema generates does not count as converted", () => {
  let clock = 0;
  // Like a clock, it advances only between some of the calls.
  const now = (): number => Math.floor(clock++ / 5);
  const tags = z.string().transform((text) => text.split(","));
  const codec = json(z.object({ tags }).transform((fields) => ({ ...fields, at: now() })));

  for (let start = 0; start < 5; start++) {
    clock = start;
    assert.equal(codec.encode({ tags: "a,b" }), '{"tags":"a,b"}');
  }
});

test("with the inverse conversion, a codec writes the type that it reads", () => {
  const at = z.codec(z.number(), z.date(), { decode: (ms) => new Date(ms), encode: Number });
  const schema = z.object({ at });
  const codec = json(schema, schema.encode);

  assert.equal(codec.encode(stored('{"at":5}').as(codec)), '{"at":5}');
  // @ts-expect-error This is the schema's input.
  assert.throws(() => codec.encode({ at: 5 }));

  assert.equal(json(z.coerce.date(), Number).encode(new Date(5)), "5");
  assert.throws(() => json(z.int(), (n) => n / 2).encode(1), /would not match the schema/);
  assert.throws(() => json(z.unknown(), async () => 1).encode(1), /asynchronous/);

  assert.throws(() => json(schema, {} as never), /inverse must be a function/);
  assert.equal([schema].map(json)[0]?.encode({ at: 5 } as never), '{"at":5}');
});

test("decoding errors name the key and the path", () => {
  const codec = json(z.object({ ports: z.array(z.number()) }));
  assert.throws(() => stored('{"ports":[1,"x"]}').as(codec), /^TypeError: .*"config".*ports\.1: /);
  assert.throws(() => stored("{").json(), /^SyntaxError: .*"config"/);
});

test("a field with a few random values never counts as converted", () => {
  const random = new Prng(1);
  for (const odds of [2, 3, 50]) {
    const schema = z.object({ name: z.string() }).transform(({ name }) => ({
      name,
      isSampled: random.oneIn(odds),
      names: new Set([name]),
    }));
    const codec = json(schema);
    for (let i = 0; i < 500; i++) assert.equal(codec.encode({ name: "a" }), '{"name":"a"}');
  }
});

test("a list that the schema sorts does not count as converted, unless one of its fields is", () => {
  const id = z.number().transform(BigInt);
  const byId = (a: { id: bigint }, b: { id: bigint }): number => Number(a.id - b.id);
  const input = [
    { id: 3, delay: 30 },
    { id: 1, delay: 10 },
  ];

  const sorted = z.array(z.object({ id, delay: z.number() })).transform((all) => all.sort(byId));
  assert.equal(json(sorted).encode(input), JSON.stringify(input));

  const ids = z.array(z.coerce.bigint()).transform((all) => all.sort((a, b) => Number(a - b)));
  assert.equal(json(ids).encode([10, "9"]), '[10,"9"]');

  const ms = z.number().transform((seconds) => seconds * 1000);
  const converted = z.array(z.object({ id, delay: ms })).transform((all) => all.sort(byId));
  assert.throws(() => json(converted).encode(input), /the field "0.delay" again/);
});

test("a date that was read from a string is written back", () => {
  const at = z.iso.datetime().transform((text) => new Date(text));
  const codec = json(z.object({ at, percent: z.number().max(100) }));
  const flag = stored('{"at":"2030-01-01T00:00:00.000Z","percent":10}').as(codec);

  const text = codec.encode({ ...flag, percent: 50 });
  assert.equal(text, '{"at":"2030-01-01T00:00:00.000Z","percent":50}');
  assert.throws(() => codec.encode({ ...flag, percent: 200 }), /percent: [^;]*$/);
});

test("the error asks for the inverse if the schema rejects what it has returned", () => {
  const codec = json(z.object({ tags: z.string().transform((text) => text.split(",")) }));
  const record = stored('{"tags":"a,b"}').as(codec);
  assert.throws(() => codec.encode(record), /^TypeError: .*tags: .*json\(schema, inverse\)$/);
});
