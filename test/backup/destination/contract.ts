// The behaviour that every destination has.
import assert from "node:assert/strict";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import type { Destination } from "../../../src/backup/destination/destination.ts";

export const readAll = (destination: Destination, name: string): Promise<Buffer> =>
  buffer(destination.read(name));

export const namesIn = async (destination: Destination, prefix?: string): Promise<string[]> =>
  (await destination.list(prefix)).map(({ name }) => name);

/** @param openEmpty returns a new destination on each call. */
export function testDestination(openEmpty: () => Promise<Destination>): void {
  test("objects are read, listed by prefix in order, and removed", async () => {
    const destination = await openEmpty();
    assert.ok(await destination.create("b-2", [Buffer.from("he"), Buffer.from("llo")]));
    assert.ok(await destination.create("b-1", []));
    assert.ok(await destination.create("a", [Buffer.from("x")]));
    assert.equal(String(await readAll(destination, "b-2")), "hello");
    assert.equal(String(await readAll(destination, "b-1")), "");
    assert.deepEqual(await namesIn(destination), ["a", "b-1", "b-2"]);
    const [empty, five] = await destination.list("b-");
    assert.equal(Number(five?.bytes) - Number(empty?.bytes), 5);
    assert.equal(await destination.has("b-2"), true);
    assert.equal(await destination.has("b"), false);
    await destination.remove("b-2");
    await destination.remove("b-2");
    assert.equal(await destination.has("b-2"), false);
    assert.deepEqual(await namesIn(destination, "b-"), ["b-1"]);
    await assert.rejects(readAll(destination, "b-2"), { kind: "missing", message: /b-2/ });
  });

  test("of concurrent writers of one name, exactly one succeeds", async () => {
    const destination = await openEmpty();
    const texts = ["0", "1", "2"];
    const results = await Promise.all(
      texts.map((text) => destination.create("same", [Buffer.from(text)])),
    );
    assert.equal(await destination.create("same", [Buffer.from("late")]), false);
    assert.deepEqual(
      texts.filter((_, index) => results[index]),
      [String(await readAll(destination, "same"))],
    );
  });

  test("an object is invisible while it is written, and absent if its source fails", async () => {
    const destination = await openEmpty();
    const failure = new Error("the source failed");
    async function* content(): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(100_000);
      assert.deepEqual(await destination.list(), []);
      throw failure;
    }
    await assert.rejects(destination.create("broken", content()), (error) => error === failure);
    assert.deepEqual(await destination.list(), []);
  });
}
