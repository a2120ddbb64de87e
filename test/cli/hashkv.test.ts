// etcd's hash of the keys in a file. The numbers are what etcd 3.5.30 returned for the same writes.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { etcdFileOf, type Row, revisionOf, writeWithSum } from "../restore/etcdFileOf.ts";
import { encodeMessage } from "../support/messages.ts";
import { ownCtl } from "./testEnvironment.ts";

interface Revisions {
  readonly created: number;
  readonly modified: number;
  readonly version: number;
}

const put = (key: string, value: string, { created, modified, version }: Revisions): Row => [
  revisionOf(modified),
  encodeMessage("mvccpb.KeyValue", {
    key: Buffer.from(key),
    value: Buffer.from(value),
    create_revision: created,
    mod_revision: modified,
    version,
  }),
];

const deleted: Row = [
  revisionOf(5, 0, "t"),
  encodeMessage("mvccpb.KeyValue", { key: Buffer.from("a") }),
];

const compacted = (revision: number): readonly Row[] => [
  ["finishedCompactRev", revisionOf(revision)],
  ["scheduledCompactRev", revisionOf(revision)],
];

const first = put("a", "1", { created: 2, modified: 2, version: 1 });
const second = put("a", "2", { created: 2, modified: 3, version: 2 });
const other = put("b", "1", { created: 4, modified: 4, version: 1 });

test("hashkv matches etcd's hashes before and after compactions", async () => {
  const folder = tempDir();
  const file = join(folder, "a.db");
  const cases: readonly (readonly [Record<string, readonly Row[]>, string])[] = [
    [{ key: [] }, "1084519789, 1, -1"],
    [{ key: [first] }, "2587454935, 2, -1"],
    [{ key: [second, other], meta: compacted(3) }, "1514356665, 4, 3"],
    [{ key: [second, other, deleted], meta: compacted(3) }, "1010904130, 5, 3"],
    [{ key: [other, deleted], meta: compacted(5) }, "3584256279, 5, 5"],
    // The compaction is not finished.
    [
      { key: [first, second, other], meta: [["scheduledCompactRev", revisionOf(3)]] },
      "1514356665, 4, 3",
    ],
  ];

  for (const [buckets, wanted] of cases) {
    writeWithSum(file, etcdFileOf(buckets));
    const { stdout, stderr } = await ownCtl({ args: ["hashkv", file] });
    assert.equal(stdout, `${wanted}\n`, stderr);
  }

  for (const [revision, reason] of [
    [2, "has been compacted"],
    [9, "is a future revision"],
  ] as const) {
    const { code, stderr } = await ownCtl({ args: ["hashkv", file, "--rev", `${revision}`] });
    assert.equal(code, 1);
    assert.equal(stderr, `Error: mvcc: required revision ${reason}\n`);
  }
});
