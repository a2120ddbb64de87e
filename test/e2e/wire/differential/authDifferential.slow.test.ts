// Users with random roles get the responses of a real etcd.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type KnownDifference,
  runAuthDifferential,
} from "../../../support/differential/authDifferential.ts";
import { scaled } from "../../../support/scale.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../../support/servers/etcd.ts";
import { serveMember } from "../../../support/servers/servedMember.ts";

const binary = findEtcd();
const skip = binary ? false : noEtcdReason;
const seed = Number(process.env.QUORLET_SEED ?? Date.now() % 1_000_000);
const callCount = Number(process.env.QUORLET_DIFF_REQUESTS ?? scaled(500));

/** Each stands in src/docs/reference/differences.md. */
const known: readonly KnownDifference[] = [
  {
    reason: "etcd returns an internal error without converting it",
    matches: (_call, _caller, wanted, got) =>
      /^2 auth: /.test(wanted) && got.replace(/^\d+ etcdserver: /, "2 auth: ") === wanted,
  },
];

test("random requests by random users get the same responses as from etcd", { skip }, async (t) => {
  assert.ok(binary);
  const cheap = ["--bcrypt-cost", "4"];
  await using oracle = await Etcd.start({ binary, flags: ["--unsafe-no-fsync", ...cheap] });
  await using subject = await serveMember(cheap);
  t.diagnostic(`seed ${seed}`);

  const endpoints = { oracle: oracle.endpoints[0] ?? "", subject: subject.endpoint };
  const { counts, known: found } = await runAuthDifferential(
    { seed, callCount, ...endpoints },
    known,
  );

  t.diagnostic(
    [...counts]
      .map(([label, count]) => `${label}: ${count}`)
      .sort()
      .join("\n"),
  );
  t.diagnostic([...found].map(([reason, count]) => `${reason}: ${count}`).join(", "));
});
