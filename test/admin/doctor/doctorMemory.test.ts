import assert from "node:assert/strict";
import { test } from "node:test";
import { diagnose } from "../../../src/admin/doctor/diagnosis.ts";
import type { MemberState } from "../../../src/admin/doctor/memberState.ts";
import { memoryNotes, parseMemoryState } from "../../../src/admin/doctor/memory.ts";
import { metricValues } from "../../../src/admin/metrics/metricValues.ts";
import { reasonIndexFull } from "../../../src/base/errors.ts";

const mib = 2 ** 20;

/** The members hold an index of 60 MiB. */
const clusterOf = (budgetsMib: readonly number[], errors: readonly string[] = []): MemberState[] =>
  budgetsMib.map((budget, i) => ({
    id: `${i + 1}`,
    name: `m${i + 1}`,
    isLearner: false,
    status: {
      ...{ leader: "1", version: "0.7.0", commitIndex: 1, appliedIndex: 1, errors, links: {} },
      memory: {
        budgetBytes: budget * mib,
        indexBytes: 60 * mib,
        indexBytesMax: (budget / 4) * mib,
      },
    },
  }));

const problemsOf = (members: readonly MemberState[]): readonly string[] =>
  diagnose(members).problems.map(({ problem }) => problem);

test("doctor shows the budgets, and says what a nearly full index will lead to", () => {
  assert.deepEqual(problemsOf(clusterOf([1024, 1024, 1024])), []);
  assert.match(memoryNotes(clusterOf([1024, 1024, 1024])).join(), /^Memory budget: .* per member/);
  assert.match(memoryNotes(clusterOf([256, 1024, 1024])).join(), /m1 .*, m2 .*, m3 /);
  assert.match(
    problemsOf(clusterOf([256, 1024, 1024])).join(),
    /m1 use 93% .* may run out of memory\.$/,
  );
  assert.match(problemsOf(clusterOf([256, 256, 1024])).join(), /m1 .* NOSPACE.* m2 .* NOSPACE/);
});

test("doctor reports an alarm that memory has caused as one problem", () => {
  const problems = problemsOf(clusterOf([200], ["memberID:1 alarm:NOSPACE ", reasonIndexFull]));
  assert.equal(problems.length, 1);
  assert.match(problems.join(), /memory budget .* has raised the alarm NOSPACE/);
});

test("doctor names the client of a flood of leases, and the command that removes them", () => {
  const page = 'quorlet_memory_budget_bytes 9\nquorlet_client_leases{client="a\\"b"} 180000\n';
  const members = clusterOf([1024]).map((member) => ({
    ...member,
    ...(member.status && {
      status: { ...member.status, memory: parseMemoryState(metricValues(page)) },
    }),
  }));

  const { problem = "", remedy = "" } = diagnose(members).problems.at(-1) ?? {};

  assert.match(problem, /the client a"b holds 180,000/);
  assert.match(remedy, /"quorlet lease revoke --empty-ttl 3600"/);
});

test("doctor reports a response that has waited longer than a stalled client can cause", () => {
  const problemsAfter = (sec: number): readonly string[] => {
    const page = `quorlet_memory_budget_bytes 9\nquorlet_memory_response_wait_seconds ${sec}\n`;
    const memory = { ...parseMemoryState(metricValues(page)), indexBytesMax: mib };
    return problemsOf(
      clusterOf([1024]).map((member) => ({
        ...member,
        ...(member.status && {
          status: { ...member.status, memory: { budgetBytes: mib, indexBytes: 0, ...memory } },
        }),
      })),
    );
  };

  assert.deepEqual(problemsAfter(11), []);
  assert.match(problemsAfter(20.4).join(), /^A client of m1 has waited 20 s for a large response/);
});
