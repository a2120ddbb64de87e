// `modify` with codecs, leases and concurrent calls, with Quorlet and with etcd.
import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { json } from "../../../src/quorlet.ts";
import { withEachServer } from "../../support/servers/clientServers.ts";
import { contentsOf, namespacesOf } from "./support.ts";

withEachServer(({ client: root }) => {
  const spaceWith = namespacesOf(root);

  test("a converted field is written back only if the codec has the inverse", async () => {
    const client = await spaceWith();
    const toFraction = { decode: (n: number) => n / 100, encode: (n: number) => n * 100 };
    const schema = z.object({ rollout: z.codec(z.number(), z.number(), toFraction), n: z.int() });
    const increment = (old?: z.output<typeof schema>) => old && { ...old, n: old.n + 1 };
    await client.put("a", '{"rollout":100,"n":0}');

    await assert.rejects(
      client.modify("a", increment, { codec: json(schema) }),
      /^TypeError: .*"rollout".*inverse/,
    );
    assert.equal(await contentsOf(client), 'a={"rollout":100,"n":0}');

    await client.modify("a", increment, { codec: json(schema, schema.encode) });
    assert.equal(await contentsOf(client), 'a={"rollout":100,"n":1}');
  });

  test("modify accepts codecs that normalize, derive or convert in both directions", async () => {
    const client = await spaceWith();
    const order = z
      .object({ name: z.string().trim(), at: z.coerce.date(), n: z.number().default(1) })
      .transform((fields) => ({ ...fields, total: fields.n * 10 }));
    await client.put("order", '{"name":" a ","at":0,"total":3,"unknown":1}');

    for (let i = 0; i < 2; i++) {
      await client.modify("order", (old) => old && { ...old, n: old.n + 1 }, {
        codec: json(order),
      });
    }

    const expected = { name: "a", at: new Date(0), n: 3, total: 30 };
    assert.deepEqual((await client.get("order"))?.as(json(order)), expected);

    type Timer = { ms: number; version: number };
    const plain = json<Timer>();
    const codec = {
      encode: ({ ms, version }: Timer) => plain.encode({ ms: ms / 1000, version: version + 1 }),
      decode: (bytes: Uint8Array) => ({
        ...plain.decode(bytes),
        ms: plain.decode(bytes).ms * 1000,
      }),
    };

    for (let i = 0; i < 3; i++) {
      await client.modify("timer", (timer = { ms: 5000, version: 0 }) => timer, { codec });
    }

    assert.equal((await client.get("timer"))?.text(), '{"ms":5,"version":3}');
  });

  test("modify accepts a field that the schema sets to the current time", async () => {
    const client = await spaceWith();
    await client.put("a", '{"at":0}');
    // The clock advances just after the value has been read.
    const times = [1];
    const codec = json(z.object({ at: z.number().transform(() => times.shift() ?? 2) }));
    await client.modify("a", (old) => old && { ...old }, { codec });
    assert.equal(await contentsOf(client), 'a={"at":2}');
  });

  test("modify does not round an integer that it did not touch", async () => {
    const client = await spaceWith();
    const options = { codec: json<object>() };
    const stored = '{"id":-9007199254740993,"text":"9007199254740995","exact":9007199254740996}';
    await client.put("a", stored);

    await assert.rejects(
      client.modify("a", (old) => ({ ...old, n: 1 }), options),
      /^TypeError: .*9007199254740993 would be rounded to 9007199254740992/,
    );
    assert.equal(await contentsOf(client), `a=${stored}`);

    await client.modify("a", (old) => ({ ...old, id: 1 }), options);
    assert.equal(await contentsOf(client), `a=${stored.replace(/-\d+/, "1")}`);
  });

  test("modify does not write a binary value back as text", async () => {
    const client = await spaceWith();
    await client.put("a", Uint8Array.of(0xff));
    await assert.rejects(
      client.modify("a", (text) => `${text}.`),
      /^TypeError: .*is not UTF-8/,
    );

    await client.modify("a", () => "\u00ff");
    assert.equal(await client.modify("a", (text) => `${text}\ufffd`), "\u00ff\ufffd");
  });

  test("the function of modify may return literal types", async () => {
    const client = await spaceWith();
    type Seat = { state: "free"; isPaid: boolean } | { state: "sold"; isPaid: boolean; row: 1 | 2 };
    const options = { codec: json<Seat>() };

    await client.modify("a", (seat) => seat ?? { state: "free", isPaid: false }, options);
    await client.modify("a", async (seat) => seat && { ...seat, state: "sold", row: 1 }, options);

    type Tree = string | Tree[];
    await client.modify("missing", (tree) => tree && [tree], { codec: json<Tree>() });
    // @ts-expect-error There is no such state.
    await client.modify("missing", (seat) => seat && { ...seat, state: "gone" }, options);

    const paid = await client.modify("a", (seat) => seat && { ...seat, isPaid: true }, options);
    // This compiles only if the field has the type `boolean`.
    assert.ok(paid?.isPaid !== false);
    assert.equal(await contentsOf(client), 'a={"state":"sold","isPaid":true,"row":1}');
  });

  test("modify uses a codec, keeps the lease, and leaves no lease after a conflict", async () => {
    const client = await spaceWith();
    const leases = new Set(await client.leases());
    const options = { codec: json(z.number()), ttl: 3_600 };

    // Asynchronous functions run concurrently, and so have conflicts.
    const admit = () =>
      client.modify("hits", async (n = 0) => (n < 3 ? n + 1 : undefined), options);
    const admitted = await Promise.all([admit(), admit(), admit(), admit()]);

    assert.deepEqual(admitted.toSorted(), [1, 2, 3, undefined]);
    const added = (await client.leases()).filter((id) => !leases.has(id));
    assert.deepEqual(added, [(await client.get("hits"))?.lease]);

    // @ts-expect-error The codec requires a number.
    const invalid = client.modify("hits", () => "text", options);
    await assert.rejects(invalid, /does not match the schema/);
  });

  test("concurrent calls of modify take turns, unless a function is asynchronous", async () => {
    const client = await spaceWith();
    let runs = 0;
    const count = (n = 0): number => (++runs === 2 ? assert.fail("once") : n + 1);
    const add = () => client.modify("n", count, { codec: json<number>() });

    await Promise.allSettled(Array.from({ length: 10 }, add));
    assert.deepEqual({ contents: await contentsOf(client), runs }, { contents: "n=9", runs: 10 });

    await client.modify("n", async () => void (await add()));
    assert.equal(await contentsOf(client), "n=10");
  });
});
