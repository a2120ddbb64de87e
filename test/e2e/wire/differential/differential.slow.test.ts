// Quorlet and a real etcd get the same random KV requests; every field of every response is
// compared.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { WireResponse } from "../../../support/clients/wireClient.ts";
import { runDifferential } from "../../../support/differential/differential.ts";
import { scaled } from "../../../support/scale.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../../support/servers/etcd.ts";
import { Server } from "../../../support/servers/server.ts";

const binary = findEtcd();
const skip = binary ? false : noEtcdReason;
const seed = Number(process.env.QUORLET_SEED ?? Date.now() % 1_000_000);
const requestCount = Number(process.env.QUORLET_DIFF_REQUESTS ?? scaled(400));
/** The oracle need not survive a power cut. */
const flags = ["--unsafe-no-fsync"];

test("random KV requests get the same responses as from etcd", { skip }, async (t) => {
  assert.ok(binary);
  await using oracle = await Etcd.start({ binary, flags });
  await using subject = await Server.start({ members: 3 });
  t.diagnostic(`seed ${seed}`);

  const { counts, revision } = await runDifferential({ seed, requestCount, oracle, subject });
  t.diagnostic(`${requestCount} requests up to revision ${revision}: ${show(counts)}`);
});

test("the differential test finds no difference between two etcds, but detects an altered response", {
  skip,
}, async (t) => {
  assert.ok(binary);
  await using oracle = await Etcd.start({ binary, flags });
  await using subject = await Etcd.start({ binary, flags });
  t.diagnostic(`seed ${seed}`);

  const changedAt = 100;
  let reached = 0;
  const tamper = (_: unknown, response: WireResponse, number: number): WireResponse => {
    reached = number;
    if (number < changedAt) return response;
    return response.kind === "ok"
      ? changed(response.message)
      : { ...response, text: `${response.text}.` };
  };

  const run = runDifferential({ seed, requestCount: changedAt, oracle, subject, tamper });
  await assert.rejects(run, new RegExp(`seed ${seed}, request ${changedAt} of`));
  assert.equal(reached, changedAt, "the answers before the changed one agree");
});

/** The same response with its header revision set to 1,000,000 by a later copy of the field. */
function changed(message: Buffer): WireResponse {
  const header = Buffer.from("0a0418c0843d", "hex");
  return { kind: "ok", message: Buffer.concat([message, header]) };
}

function show(counts: ReadonlyMap<string, number>): string {
  return [...counts]
    .map(([label, count]) => `${label} ${count}`)
    .sort()
    .join(", ");
}
