// Which disk faults stop a member permanently, and which a restart may repair.
import assert from "node:assert/strict";
import { test } from "node:test";
import { isPermanent } from "../../src/server/host/permanent.ts";
import { DataDirError } from "../../src/storage/directory/dataDirError.ts";
import { Table } from "../../src/storage/engine.ts";
import { EngineFault } from "../../src/storage/engineFault.ts";
import { LogFault } from "../../src/storage/wal/log.ts";

const file = "0000000001.wal";
const saved = { from: 1, to: 2 };
const key = Buffer.from("k");
const lost = { file, saved };
/** Node has no code for EDQUOT. */
const quotaError = Object.assign(new Error("UNKNOWN: unknown error, write"), { errno: -122 });

const rows: readonly { error: Error; start: boolean; run: boolean }[] = [
  { error: new LogFault({ kind: "io", file, code: "EIO" }), start: true, run: true },
  { error: new EngineFault({ kind: "io", reason: "EIO" }), start: true, run: true },
  { error: new LogFault({ kind: "noSpace", file }), start: false, run: false },
  { error: new EngineFault({ kind: "noSpace" }), start: false, run: false },
  { error: DataDirError.from("data", quotaError), start: false, run: false },
  // The next start checks the entire log and repairs it, or fails permanently.
  { error: new LogFault({ kind: "damaged", file, offset: 1 }), start: true, run: false },
  { error: new EngineFault({ kind: "damaged", table: Table.key, key }), start: true, run: false },
  { error: new EngineFault({ kind: "missing", ...lost }), start: true, run: true },
  { error: new LogFault({ kind: "foreignCluster", file }), start: true, run: true },
  {
    error: new EngineFault({ kind: "foreignMember", found: 1n, expected: 2n }),
    start: true,
    run: true,
  },
  { error: new Error("a mistake of ours"), start: false, run: false },
];

for (const { error, start, run } of rows) {
  test(`${error.name}, ${error.message}: isPermanent is ${start} at startup and ${run} at run time`, () => {
    assert.equal(isPermanent(error, "start"), start);
    assert.equal(isPermanent(error, "run"), run);
  });
}
