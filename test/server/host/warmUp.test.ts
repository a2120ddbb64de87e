// The warm-up serves real requests on its scratch cluster, and gives way to the real member. The
// file ends only if the scratch members leave no timer or port behind.
import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLog } from "../../../src/base/ports.ts";
import { warmUp } from "../../../src/server/host/warmUp/warmUp.ts";

const bounds = { afterMs: 0, roundsMax: 16, msMax: 60_000 };
const log = { ...silentLog, warn: (message: string) => assert.fail(message) };
/** Round n sends n requests to each of two members. */
const requestsOf = (rounds: number): number => rounds * (rounds + 1);

test("the warm-up serves every kind of request on both leader and follower", async () => {
  assert.equal(await warmUp({ isInUse: false, revision: 1, log }, bounds), requestsOf(16));
});

test("the warm-up does not start if the member already has a client", async () => {
  assert.equal(await warmUp({ isInUse: true, revision: 1, log }, bounds), 0);
});

test("the warm-up stops when the first client connects", async () => {
  let looks = 0;
  const real = {
    get isInUse() {
      return ++looks > 4;
    },
    revision: 1,
    log,
  };
  assert.equal(await warmUp(real, bounds), requestsOf(3));
});

test("the warm-up stops when a write arrives through another member", async () => {
  let looks = 0;
  const real = {
    isInUse: false,
    get revision() {
      return ++looks > 4 ? 2 : 1;
    },
    log,
  };
  assert.equal(await warmUp(real, bounds), requestsOf(3));
});

test("the warm-up stops in the middle of a round when its time limit expires", async () => {
  const endless = { afterMs: 0, roundsMax: Number.POSITIVE_INFINITY, msMax: 0 };
  assert.ok((await warmUp({ isInUse: false, revision: 1, log }, endless)) < requestsOf(16));
});
