// Passwords in their own thread: queue, memory, and users that do not exist.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import {
  type EtcdError,
  errCanceled,
  errPasswordTooLong,
  errTooManyRequests,
} from "../../../src/base/errors.ts";
import { nobodysHash, PasswordPool, queueMax } from "../../../src/server/host/passwordPool.ts";

const cheapest = 4;
const pool = new PasswordPool(cheapest, assert.ifError);
after(() => pool.close());

const patient = { cancelled: false };
const hash = (password: string): Promise<string | EtcdError> =>
  new Promise((resolve) => pool.hash(password, patient, resolve));
const check = (password: string, of: string | undefined): Promise<boolean | EtcdError> =>
  new Promise((resolve) => pool.check({ password, hash: of }, patient, resolve));

test("hashes are bcrypt's, marked as Go marks them, each with a salt of its own", async () => {
  const [one, other] = [await hash("right"), await hash("right")];
  assert.match(`${one}`, /^\$2a\$04\$[./A-Za-z0-9]{53}$/);
  assert.notEqual(one, other);
  assert.equal(await check("right", `${one}`), true);
  assert.equal(await check("wrong", `${one}`), false);
  assert.equal(await check("right", undefined), false);
  assert.equal(await hash("x".repeat(73)), errPasswordTooLong);
});

test("a user who does not exist costs as much as a wrong password", () => {
  // bcrypt looks at nothing that is shorter, and at the cost in the hash alone.
  assert.match(nobodysHash(12), /^\$2a\$12\$[./A-Za-z0-9]{53}$/);
});

test("what was checked a moment ago is known at once; a full queue refuses", async () => {
  const known = `${await hash("right")}`;
  await check("right", known);
  let answer: boolean | EtcdError | undefined;
  const rejected: (boolean | EtcdError)[] = [];
  const others = Array.from({ length: queueMax + 10 }, (_, i) => check(`wrong ${i}`, known));
  for (const other of others) void other.then((said) => said !== false && rejected.push(said));
  pool.check({ password: "right", hash: known }, patient, (said) => {
    answer = said;
  });
  assert.equal(answer, true);
  await Promise.all(others);
  assert.ok(rejected.length > 0 && rejected.every((error) => error === errTooManyRequests));
});

test("nothing is worked out for clients that gave up", async () => {
  const known = `${await hash("right")}`;
  const gone = { cancelled: false };
  const responses: (boolean | EtcdError)[] = [];
  const first = check("wrong", known);
  for (let i = 0; i < 50; i++) {
    pool.check({ password: `late ${i}`, hash: known }, gone, (said) => responses.push(said));
  }
  const last = check("also wrong", known);
  gone.cancelled = true;
  assert.deepEqual(await Promise.all([first, last]), [false, false]);
  assert.deepEqual(responses, Array(50).fill(errCanceled));
});
