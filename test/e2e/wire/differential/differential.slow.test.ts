// Quorlet and a real etcd get the same random KV requests; every field of every response is
// compared.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { WireResponse } from "../../../support/clients/wireClient.ts";
import {
  type KnownKvDifference,
  runDifferential,
} from "../../../support/differential/differential.ts";
import {
  canonicalResponse,
  omitLeasesOfKeysOnly,
} from "../../../support/differential/kvCompare.ts";
import { scaled } from "../../../support/scale.ts";
import { Etcd, findEtcd, findEtcdRelease, noEtcdReason } from "../../../support/servers/etcd.ts";
import { Server } from "../../../support/servers/server.ts";

const binary = findEtcd();
const skip = binary ? false : noEtcdReason;
const seed = Number(process.env.QUORLET_SEED ?? Date.now() % 1_000_000);
const requestCount = Number(process.env.QUORLET_DIFF_REQUESTS ?? scaled(400));
/** The oracle need not survive a power cut. */
const flags = ["--unsafe-no-fsync"];

/** Here Quorlet responds as etcd 3.5 does. src/docs/reference/differences.md lists both. */
const differencesFromCurrentEtcd: readonly KnownKvDifference[] = [
  {
    reason: "with keys_only, etcd omits the leases",
    matches: (request, wanted, got) =>
      canonicalResponse(request, wanted) === canonicalResponse(request, got, omitLeasesOfKeysOnly),
  },
  {
    reason: "of a bad revision and a later bad put in a transaction, etcd reports the revision",
    matches: ({ method }, wanted, got) =>
      method === "Txn" &&
      failsWith(wanted, /required revision (has been compacted|is a future revision)$/) &&
      failsWith(got, /(key|requested lease) not found$/),
  },
];

// The comparison with 3.5 checks the responses that the one with 3.7 has to tolerate.
for (const [release, known] of [
  [findEtcdRelease("3.7"), differencesFromCurrentEtcd],
  [findEtcdRelease("3.5"), []],
] as const) {
  test(`random KV requests get the same responses as from etcd ${release.name}`, {
    skip: release.skip,
  }, async (t) => {
    assert.ok(release.binary);
    await using oracle = await Etcd.start({ binary: release.binary, flags });
    await using subject = await Server.start({ members: 3 });
    t.diagnostic(`seed ${seed}`);

    const run = { seed, requestCount, oracle, subject, known };
    const { counts, revision } = await runDifferential(run);
    t.diagnostic(`${requestCount} requests up to revision ${revision}: ${show(counts)}`);
  });
}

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

function failsWith(response: WireResponse, text: RegExp): boolean {
  return response.kind === "error" && text.test(response.text);
}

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
