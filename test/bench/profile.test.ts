// Samples of `perf`, summed by the part of the process that they fell into.
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseShares, sharesText } from "../../bench/measure/profile.ts";

test("each profile sample is attributed to exactly one category", () => {
  const report = `
     60  [JIT] tid 812      [.] 0x00007f3a4c1d20a0
     20  node               [.] Builtins_LoadIC
     50  [kernel.kallsyms]  [k] finish_task_switch
     30  node               [.] v8::internal::compiler::JSHeapBroker::TryGetOrCreateData
     10  node               [.] v8::internal::Scavenger::Process
      4  node-lmdb.node     [.] mdb_node_search
     26  libc.so.6          [.] _int_malloc
`;

  assert.deepEqual(parseShares(report), {
    JavaScript: 40,
    kernel: 25,
    compilers: 15,
    collector: 5,
    LMDB: 2,
    "Node and libc": 13,
  });
  assert.throws(() => parseShares("\n"), /no sample/);
});

test("a small share is not printed as zero", () => {
  const report = "996 node [.] Builtins_LoadIC\n4 node [.] v8::internal::Scavenger::Process";
  assert.match(sharesText(parseShares(report)), /LMDB below the resolution, .*collector 0\.4%/);
});
