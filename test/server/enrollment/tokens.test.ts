// Storage and exchange of join token records, and the limit on attempts.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { MemberId } from "../../../src/base/brand.ts";
import { decodeIfKind } from "../../../src/member/peer/messageFrame.ts";
import { hashSecret, TokenStore } from "../../../src/pki/tokenStore.ts";
import { TrustIndex } from "../../../src/pki/trustIndex.ts";
import { emptyTrust } from "../../../src/pki/trustState.ts";
import {
  AttemptLimiter,
  attemptAddressesMax,
  attemptWindowMs,
} from "../../../src/server/enrollment/attemptLimiter.ts";
import { TokenExchange } from "../../../src/server/enrollment/tokenExchange.ts";

const record = { hash: hashSecret("secret"), expiresMs: Date.now() + 3_600_000, revoked: false };
const revoked = { ...record, revoked: true };
const newFile = (): string => join(tempDir(), "tokens.json");

test("a revocation is stored regardless of merge order, and old records are dropped", async () => {
  const old = { ...record, hash: hashSecret("old"), expiresMs: 0 };
  for (const records of [
    [record, revoked, old],
    [revoked, record],
  ]) {
    const file = newFile();
    const store = new TokenStore(file);
    await Promise.all(records.map((one) => store.merge([one])));
    assert.deepEqual(new TokenStore(file).list(), [revoked]);
  }
});

test("a corrupt token file is not treated as empty", () => {
  const file = newFile();
  writeFileSync(file, "{");
  assert.throws(() => new TokenStore(file), /damaged/);
});

test("a member that missed a revocation learns it from any majority", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const members = [1n, 2n, 3n].map((id) => ({
    id: MemberId(id),
    name: "",
    peerUrls: [],
    clientUrls: [],
    isLearner: false,
  }));
  const trust = { index: new TrustIndex(emptyTrust), merge: async () => {} };
  let isolated = 3n;

  const nodes = members.map(({ id }): { store: TokenStore; exchange: TokenExchange } => {
    const store = new TokenStore(newFile());
    const send = (to: MemberId, frame: Uint8Array): boolean => {
      if (id === isolated || to === isolated) return false;
      void nodes[Number(to) - 1]?.exchange.onMessage(
        id,
        decodeIfKind(frame, ["tokens"]) ?? assert.fail(),
      );
      return true;
    };
    return {
      store,
      exchange: new TokenExchange({ id, members: () => members }, { send }, store, trust),
    };
  });
  const [first, , third] = nodes;
  assert.ok(first && third);

  await third.store.merge([record]);
  await first.store.merge([revoked]);
  await first.exchange.withMajority();

  const alone = third.exchange.withMajority();
  for (let i = 0; i < 10; i++) t.mock.timers.tick(500);
  await assert.rejects(alone, /majority/);

  isolated = 1n;
  await third.exchange.withMajority();
  assert.deepEqual(third.store.find("secret"), revoked);
});

test("the number of addresses with invalid attempts is limited in each window", () => {
  let nowMs = 0;
  const limiter = new AttemptLimiter({ nowMs: () => nowMs });

  for (let i = 0; i < attemptAddressesMax; i++) limiter.count(`${i}`);
  assert.throws(() => limiter.count("another"), /too many/);

  nowMs += attemptWindowMs;
  limiter.count("another");
});
