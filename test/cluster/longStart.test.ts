// Startup continues and reports progress for as long as it advances, and names what it waited for
// when it stalls. The test controls the clock.

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { MemberId } from "../../src/base/brand.ts";
import { type LogFields, silentLog } from "../../src/base/ports.ts";
import { openDataLocation, planCluster } from "../../src/cluster/dataLocation.ts";
import { Supervisor, type SupervisorHooks } from "../../src/cluster/supervisor.ts";
import { standstillSec, Waiters, waitingLineSec } from "../../src/cluster/waiters.ts";
import { Cluster, StartError } from "../../src/quorlet.ts";
import { openStore } from "../../src/server/host/openStore.ts";
import { progressText } from "../../src/server/host/startProgress.ts";
import { StartReports } from "../../src/server/host/startReports.ts";
import { serverSettings } from "../../src/server/settings.ts";
import { Store } from "../../src/state/mvcc/store.ts";
import type { Engine } from "../../src/storage/engine.ts";
import { MemoryLog } from "../../src/storage/wal/memoryLog.ts";
import { StoreHarness } from "../state/mvcc/support.ts";
import { oneEngineReason } from "../storage/lmdb/storeFixture.ts";

const rows = 20_000;

class Seconds {
  count = 0;
  readonly #listeners = new Set<() => void>();

  readonly eachSecond = (run: () => void): (() => void) => {
    this.#listeners.add(run);
    return () => this.#listeners.delete(run);
  };

  nowMs(): number {
    return 1_000 * this.count;
  }

  pass(seconds = 1): void {
    for (let i = 0; i < seconds; i++) {
      this.count++;
      for (const run of [...this.#listeners]) run();
    }
  }
}

/** A member's start over a store of many rows, as main sees it. */
class SlowStart {
  readonly time = new Seconds();
  readonly lines: LogFields[] = [];
  readonly #engine: Engine;
  #startupStatus = "is opening its data";
  #isOpen = false;
  readonly done: Promise<void>;
  readonly #waiters: Waiters;

  constructor() {
    const harness = new StoreHarness();
    for (let i = 0; i < rows; i++) harness.put(`key ${i}`);
    harness.flush();
    this.#engine = harness.disk.engine;

    const log = {
      ...silentLog,
      warn: (_: string, fields: LogFields = {}) => void this.lines.push(fields),
    };
    this.#waiters = new Waiters({ eachSecond: this.time.eachSecond, log });
    this.done = this.#waiters.untilStarted(
      () => this.#isOpen,
      () => `m1 ${this.#startupStatus}`,
    );
    this.done.catch(() => undefined);
  }

  /** @param onRow simulates disk latency. */
  open(onRow: (row: number) => void): void {
    const reports = new StartReports(this.time, (progress) => {
      this.#startupStatus = progressText(progress);
    });
    let row = 0;
    const slow: Pick<Engine, "get" | "rowCount" | "scan"> = {
      get: (table, key) => this.#engine.get(table, key),
      rowCount: (table) => this.#engine.rowCount(table),
      scan: (range, visit) =>
        this.#engine.scan(range, (key, value) => {
          onRow(row++);
          return visit(key, value);
        }),
    };
    Store.open(slow as Engine, { onProgress: reports.of("rows") });
    this.#isOpen = true;
    this.#waiters.wake();
  }
}

test("a startup that makes progress does not time out, and reports its progress", async () => {
  const start = new SlowStart();

  start.open((row) => {
    if (row % 50 === 0) start.time.pass();
  });
  await start.done;

  assert.equal(start.time.count, rows / 50);
  assert.ok(start.time.count > 3 * standstillSec, "it took long");
  assert.equal(start.lines.length, rows / 50 / waitingLineSec);
  assert.deepEqual(start.lines.at(19), {
    seconds: 200,
    awaited: "m1 is loading its keys: 8,192 of 20,000 revisions, 40 %, about 4 min left",
  });

  // No timer is running any more.
  start.time.pass(waitingLineSec);
  assert.equal(start.lines.length, rows / 50 / waitingLineSec);
});

test("any progress resets the startup timeout, however small relative to the store", () => {
  const total = 1_000_000_000;
  const texts = [1, 2].map((done) => progressText({ step: "rows", done, total }));
  assert.notEqual(texts[0], texts[1]);
});

test("a stalled startup fails and names what it was waiting for", async () => {
  const start = new SlowStart();

  start.open((row) => {
    if (row === 5_000) start.time.pass();
    if (row === 9_000) start.time.pass(standstillSec + 1);
  });

  await assert.rejects(
    start.done,
    new StartError(
      "startup failed after 120 s without progress: m1 is loading its keys: 8,192 of 20,000 revisions, 40 %, about 2 s left",
    ),
  );
});

test("a restarting member reports its startup progress", async () => {
  const dataDir = join(tempDir(), "data");
  const cluster = await Cluster.start({ members: 1, dataDir });
  await cluster.client().put("a", "b");
  await cluster.close();

  const seed = await planCluster(1, dataDir);
  const location = await openDataLocation(seed, dataDir);
  const id = MemberId(seed.members[0]?.id ?? 0n);
  const data = {
    name: "m1",
    id,
    clusterId: seed.clusterId,
    listen: { host: "127.0.0.1", port: 0 },
    settings: serverSettings(),
  } as const;

  const supervisor = await new Promise<Supervisor>((resolve, reject) => {
    const fail = (_: Supervisor, reason: string): void => reject(new Error(reason));
    const hooks: SupervisorHooks = {
      onBound: (bound) => {
        const incarnation = { clientUrls: [], members: [], initialVoters: [id] };
        bound.boot(location, () => incarnation).catch(reject);
      },
      onServing: resolve,
      onChange: () => undefined,
      onDown: fail,
      onFailed: fail,
      onRemoved: fail,
    };
    new Supervisor(data, { log: silentLog, hooks }).spawn();
  });
  await supervisor.stop({ handOver: false });
  await location.release();
  rmSync(join(dataDir, ".."), { recursive: true, force: true });

  // The last progress report before it served; the written keys may still be only in the log.
  assert.match(supervisor.startupStatus, /^(is checking its store|is loading its keys): 0 of \d+ /);
});

test("store verification and rewriting report progress during startup", {
  skip: oneEngineReason,
}, async () => {
  const folder = tempDir();
  const self = MemberId(1n);
  const seen: string[] = [];

  for (const engine of ["node-lmdb", "lmdb"] as const) {
    const location = openStore({
      directory: join(folder, "store"),
      engine,
      raftLog: new MemoryLog({ membership: { voters: [self], outgoing: [], learners: [] } }),
      owner: { clusterId: 9n, memberId: self },
      log: silentLog,
      reports: new StartReports(new Seconds(), ({ step }) => seen.push(step)),
    });
    await location.close();
  }

  assert.deepEqual(seen, ["check", "convert"]);
  rmSync(folder, { recursive: true, force: true });
});
