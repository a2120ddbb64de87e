// Safety rules that hold for every combination of the facts about a data directory.
import assert from "node:assert/strict";
import { test } from "node:test";
import { StartError } from "../../src/base/startError.ts";
import { incomingHint, outgoingHint } from "../../src/server/rejections/setupHints.ts";
import { actionFor, type SetupCommand } from "../../src/setup/actions.ts";
import {
  classifyDirectory,
  type DirectoryFacts,
  phaseDescriptions,
} from "../../src/setup/phase.ts";
import type { SetupRecord } from "../../src/setup/setupRecord.ts";

const full: SetupRecord = {
  config: { flags: { name: "m" }, tlsSans: [], certTtlMs: 1 },
  firstStart: {},
  joinId: "1",
  localUrl: "https://m:2380",
  hasServed: true,
  removed: true,
  isRecovering: true,
};

const records = Object.entries(full).reduce<readonly SetupRecord[]>(
  (known, [field, value]) => known.flatMap((record) => [record, { ...record, [field]: value }]),
  [{}],
);

const both = [false, true];
const all: readonly DirectoryFacts[] = [undefined, ...records].flatMap((record) =>
  both.flatMap((hasData) =>
    both.flatMap((hasAuthorities) =>
      both.map((isMarkedSecured) => ({ record, hasData, hasAuthorities, isMarkedSecured })),
    ),
  ),
);

function does(command: SetupCommand, facts: DirectoryFacts): string {
  try {
    return actionFor(command, classifyDirectory(facts), "data");
  } catch (error) {
    assert.ok(error instanceof StartError);
    return "reject";
  }
}

function never(
  when: (facts: DirectoryFacts) => unknown,
  command: SetupCommand,
  action: RegExp,
): void {
  const selected = all.filter(when);
  assert.ok(selected.length > 0);
  for (const facts of selected) {
    assert.doesNotMatch(does(command, facts), action, JSON.stringify(facts));
  }
}

test("every phase occurs", () => {
  assert.deepEqual(new Set(all.map(classifyDirectory)), new Set(Object.keys(phaseDescriptions)));
});

test("no command replaces data", () => {
  for (const command of ["init", "fromBackup", "join", "serve", "snapshotRestore"] as const) {
    never(({ hasData }) => hasData, command, /create|restore|resume|enroll|firstStart/);
  }
});

test("no empty cluster takes the place of one that has served or is being restored", () => {
  const wasUsed = ({ record }: DirectoryFacts) => record?.hasServed || record?.isRecovering;
  never(wasUsed, "init", /create/);
  never((facts) => wasUsed(facts) && !facts.record?.joinId, "serve", /firstStart/);
});

test("init never replaces CAs that were copied or received in a join", () => {
  never(
    ({ hasAuthorities, record }) => hasAuthorities && (!record || record.joinId),
    "init",
    /create/,
  );
});

test("a removed member never starts again", () => {
  for (const command of ["init", "fromBackup", "join", "serve", "autojoin"] as const) {
    never(({ record }) => record?.removed, command, /start|adopt|create|keep|enroll/);
  }
});

test("the hints for a peer of another cluster name join, and no flag that init rejects", () => {
  for (const error of [
    "refused with 412: cluster ID mismatch",
    "unable to verify the first certificate",
    "failed to verify client certificate: CERT_SIGNATURE_FAILURE",
  ]) {
    for (const { hint } of [outgoingHint("https://a:1", error, true), incomingHint(error, true)]) {
      assert.match(hint ?? "", /^(?!.*--).*run quorlet join/);
    }
    assert.match(outgoingHint("https://a:1", error).hint ?? "", /--(initial-cluster|peer-trusted)/);
  }
});
