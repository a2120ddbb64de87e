// CPU time for which each step of a long read holds a member's thread, over a store on disk: what else the machine
// does counts for little. Linux only. Run: npx tsx bench/micro/longReads.ts [keys]
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LogIndex, noLease, Term } from "../../src/base/brand.ts";
import { type RangeRequest, SortOrder, SortTarget } from "../../src/protocol/proto/kv.ts";
import { pairOf } from "../../src/protocol/proto/row.ts";
import { beginRange } from "../../src/state/apply/longRange.ts";
import { ReadTask } from "../../src/state/apply/readTask.ts";
import { Store } from "../../src/state/mvcc/store.ts";
import { defaultMapBytes, LmdbEngine } from "../../src/storage/lmdb/lmdbEngine.ts";
import { allKeys, putOf } from "../load/manyKeys.ts";

const keys = Number(process.argv[2] ?? 300_000);
const rowsPerBatch = 20_000;

const directory = mkdtempSync(join(tmpdir(), "quorlet-long-reads-"));
const engine = new LmdbEngine({ directory, mapBytes: defaultMapBytes });
try {
  const store = Store.open(engine);
  await fill(store, keys);
  const oldRevision = store.revision;
  await fill(store, keys / 10);
  const byValue = { sortOrder: SortOrder.ascend, sortTarget: SortTarget.value };
  const reads: Readonly<Record<string, Partial<RangeRequest>>> = {
    plain: {},
    "keys only": { keysOnly: true },
    "keys only, old": { keysOnly: true, revision: oldRevision },
    "by value, 10": { ...byValue, limit: 10 },
    "by value": byValue,
    "by value, a third": { ...byValue, limit: Math.ceil(keys / 3) },
    "by mod, down, 1": { sortOrder: SortOrder.descend, sortTarget: SortTarget.mod, limit: 1 },
    "by key, down": { sortOrder: SortOrder.descend, keysOnly: true },
    filtered: { minModRevision: oldRevision + 1 },
    "count, old": { countOnly: true, revision: oldRevision },
    count: { countOnly: true },
  };
  for (const [name, request] of Object.entries(reads)) {
    for (let round = 0; round < 2; round++) measure(store, name, { ...allKeys(), ...request });
  }
} finally {
  await engine.close();
  rmSync(directory, { recursive: true });
}

async function fill(store: Store, count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const { key, value } = putOf(i);
    store.write.begin();
    store.write.put(pairOf(key, value), noLease);
    store.write.end();
    if (i % rowsPerBatch === rowsPerBatch - 1) await flush(store);
  }
  await flush(store);
}

async function flush(store: Store): Promise<void> {
  const batch = store.takeBatch({ index: LogIndex(store.revision), term: Term(1) });
  if (batch === undefined) return;
  await new Promise<void>((resolve) => engine.submit(batch, () => resolve()));
  store.flushed();
}

/** Of this thread alone: collectors in others do not delay requests. */
function threadCpuMs(): number {
  const [cpuNs = "0"] = readFileSync("/proc/thread-self/schedstat", "latin1").split(" ");
  return Number(cpuNs) / 1e6;
}

function measure(store: Store, name: string, request: RangeRequest): void {
  const eachMs: number[] = [];
  const timed = <T>(run: () => T): T => {
    const before = threadCpuMs();
    const result = run();
    eachMs.push(threadCpuMs() - before);
    return result;
  };
  const begun = timed(() => beginRange(store, request, { bytesMax: Number.POSITIVE_INFINITY }));
  if (begun instanceof ReadTask) {
    while (timed(() => begun.step(store)) === undefined);
    begun.end();
  }
  const sum = eachMs.reduce((total, ms) => total + ms, 0);
  const ascending = eachMs.toSorted((a, b) => a - b);
  const at = (share: number) =>
    (ascending[Math.floor(share * (eachMs.length - 1))] ?? 0).toFixed(2);
  console.log(
    `${name}: ${eachMs.length} steps, ${sum.toFixed(0)} ms of CPU; ` +
      `p50 ${at(0.5)}, p99 ${at(0.99)}, longest ${at(1)} ms`,
  );
}
