// Passwords in their own thread: queue, memory, and users that do not exist.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import {
  type EtcdError,
  errCanceled,
  errPasswordTooLong,
  errTooManyRequests,
} from "../../../src/base/errors.ts";
import { dummyHash, PasswordPool, queueMax } from "../../../src/server/host/passwordPool.ts";

const cheapest = 4;
const pool = new PasswordPool(cheapest, assert.ifError);
after(() => pool.close());

const activeRequester = { cancelled: false };
const hash = (password: string): Promise<string | EtcdError> =>
  new Promise((resolve) => pool.hash(password, activeRequester, resolve));
const check = (password: string, of: string | undefined): Promise<boolean | EtcdError> =>
  new Promise((resolve) => pool.check({ password, hash: of }, activeRequester, resolve));

test("password hashes use bcrypt with Go's version prefix and a unique salt", async () => {
  const [one, other] = [await hash("right"), await hash("right")];
  assert.match(`${one}`, /^\$2a\$04\$[./A-Za-z0-9]{53}$/);
  assert.notEqual(one, other);
  assert.equal(await check("right", `${one}`), true);
  assert.equal(await check("wrong", `${one}`), false);
  assert.equal(await check("right", undefined), false);
  assert.equal(await hash("x".repeat(73)), errPasswordTooLong);
});

test("checking an unknown user takes as much work as checking a wrong password", () => {
  // bcrypt ignores shorter hashes, and reads only the cost from this one.
  assert.match(dummyHash(12), /^\$2a\$12\$[./A-Za-z0-9]{53}$/);
});

test("a recently verified password is cached, and a full queue rejects requests", async () => {
  const known = `${await hash("right")}`;
  await check("right", known);
  let response: boolean | EtcdError | undefined;
  const rejected: (boolean | EtcdError)[] = [];
  const others = Array.from({ length: queueMax + 10 }, (_, i) => check(`wrong ${i}`, known));
  for (const other of others)
    void other.then((messages) => messages !== false && rejected.push(messages));
  pool.check({ password: "right", hash: known }, activeRequester, (messages) => {
    response = messages;
  });
  assert.equal(response, true);
  await Promise.all(others);
  assert.ok(rejected.length > 0 && rejected.every((error) => error === errTooManyRequests));
});

test("password tasks of cancelled requests are skipped", async () => {
  const known = `${await hash("right")}`;
  const gone = { cancelled: false };
  const responses: (boolean | EtcdError)[] = [];
  const first = check("wrong", known);
  for (let i = 0; i < 50; i++) {
    pool.check({ password: `late ${i}`, hash: known }, gone, (messages) =>
      responses.push(messages),
    );
  }
  const last = check("also wrong", known);
  gone.cancelled = true;
  assert.deepEqual(await Promise.all([first, last]), [false, false]);
  assert.deepEqual(responses, Array(50).fill(errCanceled));
});
