// Passwords in their own thread: queue, memory, and users that do not exist.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import {
  type EtcdError,
  errCanceled,
  errPasswordTooLong,
  errTooManyRequests,
} from "../../../src/base/errors.ts";
import {
  charactersPerPlace,
  dummyHash,
  PasswordPool,
  queueMax,
} from "../../../src/server/host/passwordPool.ts";

const cheapest = 4;
const pool = new PasswordPool(cheapest, assert.ifError, 1);
after(() => pool.close());

const activeRequester = { cancelled: false };
const hash = (password: string): Promise<string | EtcdError> =>
  new Promise((resolve) => pool.hash(password, activeRequester, resolve));
const check = (password: string, of: string | undefined): Promise<boolean | EtcdError> =>
  new Promise((resolve) => pool.check({ password, hash: of }, activeRequester, resolve));

test("password hashes use bcrypt with Go's version prefix and a unique salt", async () => {
  const one = await hash("right");
  const other = await hash("right");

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

test("a recently verified password is cached", async () => {
  const known = `${await hash("right")}`;
  await check("right", known);

  let response: boolean | EtcdError | undefined;
  pool.check({ password: "right", hash: known }, activeRequester, (isRight) => {
    response = isRight;
  });

  assert.equal(response, true);
});

test("160 simultaneous logins are all served by several threads", async (t) => {
  const own = new PasswordPool(cheapest, assert.ifError, 2);
  t.after(() => own.close());
  const known = `${await hash("password 7")}`;
  const passwords = Array.from({ length: 160 }, (_, i) => `password ${i}`);

  const logins = passwords.map(
    (password) =>
      new Promise((resolve) => own.check({ password, hash: known }, activeRequester, resolve)),
  );

  assert.deepEqual(
    await Promise.all(logins),
    passwords.map((_, i) => i === 7),
  );
});

for (const address of ["10.0.0.1:2", "10.0.0.2:1"]) {
  test(`a client that fills the queue is rejected, and a login from ${address} passes it`, async () => {
    const heavy = { cancelled: false, address: "10.0.0.1:1" };
    const results: (boolean | EtcdError)[] = [];

    // One more than the queue holds, besides the running one.
    for (let i = 0; i < queueMax / 10 + 2; i++) {
      const password = `${i}`.padEnd(9 * charactersPerPlace, "x");
      pool.check({ password, hash: undefined }, heavy, (result) => results.push(result));
    }
    assert.deepEqual(results, [errTooManyRequests]);

    const login = await new Promise((resolve) =>
      pool.check({ password: "light", hash: undefined }, { cancelled: false, address }, resolve),
    );
    heavy.cancelled = true;

    assert.equal(login, false);
    assert.deepEqual(results.slice(0, 2), [errTooManyRequests, errTooManyRequests]);
    assert.ok(results.length <= 4);

    await check("after the cancelled ones", undefined);
    await check("after all of them", undefined);
  });
}

test("password tasks of cancelled requests are skipped", async () => {
  const known = `${await hash("right")}`;
  const gone = { cancelled: false };
  const responses: (boolean | EtcdError)[] = [];

  const first = check("wrong", known);
  for (let i = 0; i < 50; i++) {
    pool.check({ password: `late ${i}`, hash: known }, gone, (result) => responses.push(result));
  }
  const last = check("also wrong", known);
  gone.cancelled = true;

  assert.deepEqual(await Promise.all([first, last]), [false, false]);
  assert.deepEqual(responses, Array(50).fill(errCanceled));
});
