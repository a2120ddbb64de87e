// A lost, damaged or foreign store is detected before it is opened. It is set aside if its state
// can be recovered, and otherwise rejected with an actionable error.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import fs from "node:fs";
import path from "node:path";
import { describe } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { LogIndex, Term } from "../../../src/base/brand.ts";
import { Prng } from "../../../src/base/prng.ts";
import { type Engine, Table } from "../../../src/storage/engine.ts";
import { type EngineFailure, EngineFault } from "../../../src/storage/engineFault.ts";
import type { EngineName } from "../../../src/storage/engineNames.ts";
import { openLmdbBackend } from "../../../src/storage/lmdb/lmdbBackend.ts";
import { damagedStoresMax } from "../../../src/storage/lmdb/lmdbBoot.ts";
import { checkLmdbFile } from "../../../src/storage/lmdb/lmdbCheck.ts";
import { recordingLog } from "../wal/logFixture.ts";
import { backendOptions, numbered, onEachEngine, storeOwner, submit } from "./storeFixture.ts";

const folder = tempDir();
let folders = 0;
const freshDirectory = (): string => path.join(folder, `${++folders}`, "store");
const dataOf = (directory: string): string => path.join(directory, "data.mdb");

const seed = Number(process.env.QUORLET_SEED ?? 1);

/** The row count and a digest of the rows. */
function rowsOf(engine: Engine): string {
  const digest = createHash("sha1");
  let count = 0;
  const pin = engine.pin();
  pin.next(({ table, key, value }) => {
    digest.update(Buffer.of(table, key.length)).update(key).update(value);
    return ++count > 0;
  });
  pin.close();
  return count === 0 ? "none" : `${count}: ${digest.digest("hex")}`;
}

/** A store with a history: tables, deletions, values of several pages, free pages. */
async function makeStore(
  directory: string,
  { engine, random, batches = 12 }: { engine: EngineName; random: Prng; batches?: number },
): Promise<string> {
  const backend = openLmdbBackend(backendOptions(directory, { engine }));
  for (let batch = 0; batch < batches; batch++) {
    const from = random.integer(900);
    const puts = [
      ...numbered({ from, to: from + 150, valueBytes: 1 + random.integer(400) }),
      ...numbered({
        from,
        to: from + random.integer(4),
        valueBytes: 3000 + random.integer(20_000),
      }),
      ...numbered({ from: 0, to: random.integer(9), valueBytes: 60, table: Table.lease }),
      ...numbered({ from: 0, to: 1, valueBytes: 49, table: Table.meta }),
    ];
    const low = random.integer(900);
    const deletes = numbered({ from: low, to: low + random.integer(200), valueBytes: 0 });
    await submit(backend.engine, { puts, deletes });
  }
  const rows = rowsOf(backend.engine);
  await backend.close();
  return rows;
}

onEachEngine("an intact store passes the check after any history of writes", async (engine) => {
  for (let round = 0; round < 8; round++) {
    const directory = freshDirectory();
    const random = new Prng(seed * 100 + round);
    await makeStore(directory, { engine, random, batches: 1 + 3 * round });
    assert.equal(checkLmdbFile(dataOf(directory)), undefined, `seed ${seed}, round ${round}`);
  }

  const empty = freshDirectory();
  await openLmdbBackend(backendOptions(empty, { engine })).close();
  assert.equal(checkLmdbFile(dataOf(empty)), undefined, "without rows");
});

type Fault = (image: Buffer, random: Prng) => Buffer;

const faults: Readonly<Record<string, Fault>> = {
  "a flipped bit": (image, random) => {
    const at = random.integer(image.length);
    image[at] = (image[at] ?? 0) ^ (1 << random.integer(8));
    return image;
  },
  // Pages begin with what LMDB trusts.
  "a flipped bit in the head of a page": (image, random) => {
    const at = 4096 * random.integer(image.length / 4096) + random.integer(64);
    image[at] = (image[at] ?? 0) ^ (1 << random.integer(8));
    return image;
  },
  "a sector of noise": (image, random) => {
    const at = 512 * random.integer(image.length / 512);
    for (let i = 0; i < 512; i++) image[at + i] = random.integer(256);
    return image;
  },
  "a page of zeros": (image, random) => {
    const at = 4096 * random.integer(image.length / 4096);
    return image.fill(0, at, at + 4096);
  },
  "a misdirected page": (image, random) => {
    const from = random.integer(image.length / 4096);
    const to = random.integer(image.length / 4096);
    image.copyWithin(to * 4096, from * 4096, from * 4096 + 4096);
    return image;
  },
  "a shorter file": (image, random) => image.subarray(0, random.integer(image.length)),
};

// An undamaged rest may be damage to free pages; then every row must be as it was. What passed and
// is not whole would be followed by LMDB out of its map, and end this process.
for (const [name, fault] of Object.entries(faults)) {
  onEachEngine(`damage is found or harmless: ${name}`, async (engine) => {
    const random = new Prng(seed);
    let found = 0;
    for (let round = 0; round < 60; round++) {
      const reason = `seed ${seed}, round ${round}`;
      const directory = freshDirectory();
      // One store image is reused for several faults.
      if (round % 20 === 0) {
        origin.rows = await makeStore(directory, { engine, random });
        origin.image = fs.readFileSync(dataOf(directory));
      }
      fs.mkdirSync(directory, { recursive: true });
      fs.writeFileSync(dataOf(directory), fault(Buffer.from(origin.image), random));

      const { size } = fs.statSync(dataOf(directory));
      if (size === 0 || checkLmdbFile(dataOf(directory)) !== undefined) {
        found++;
        continue;
      }

      const backend = openLmdbBackend(backendOptions(directory, { engine, mayRebuild: false }));
      assert.equal(rowsOf(backend.engine), origin.rows, reason);
      await submit(backend.engine, { puts: numbered({ from: 5000, to: 5400, valueBytes: 300 }) });
      await backend.close();
      assert.equal(checkLmdbFile(dataOf(directory)), undefined, `${reason}, written to`);
    }

    assert.ok(found >= 5, `${found} of 60 were found`);
  });
}

const origin = { rows: "", image: Buffer.alloc(0) };

/** Ways to lose a store before the next start. */
const losses: Readonly<Record<string, (directory: string) => void>> = {
  "a missing directory": (directory) => fs.rmSync(directory, { recursive: true }),
  "a missing file": (directory) => fs.rmSync(dataOf(directory)),
  "an empty file": (directory) => fs.truncateSync(dataOf(directory), 0),
  "half a file": (directory) => {
    fs.truncateSync(dataOf(directory), Math.floor(fs.statSync(dataOf(directory)).size / 2));
  },
  garbage: (directory) => fs.writeFileSync(dataOf(directory), Buffer.alloc(50_000, "garbage ")),
  "a damaged row": (directory) => {
    const image = fs.readFileSync(dataOf(directory));
    // A page that was split keeps the bytes of the rows that left it.
    const needle = Buffer.from("row 7.row 7.row 7.");
    for (let at = image.indexOf(needle); at >= 0; at = image.indexOf(needle, at + 1)) image[at] = 1;
    fs.writeFileSync(dataOf(directory), image);
  },
};

const image = { index: LogIndex(9), term: Term(2) };

async function lostStore(engine: EngineName, lose: (directory: string) => void): Promise<string> {
  const directory = freshDirectory();
  const backend = openLmdbBackend(backendOptions(directory, { engine }));
  await submit(backend.engine, { puts: numbered({ from: 0, to: 40, valueBytes: 100 }) });
  await backend.close();
  lose(directory);
  return directory;
}

function treeOf(directory: string): Record<string, string> {
  const tree: Record<string, string> = {};
  const parent = path.dirname(directory);
  for (const name of fs.readdirSync(parent, { recursive: true, encoding: "utf8" })) {
    const file = path.join(parent, name);
    tree[name] = fs.statSync(file).isDirectory() ? "/" : fs.readFileSync(file, "latin1");
  }
  return tree;
}

function failureOf(run: () => unknown): EngineFailure & { message: string } {
  try {
    run();
  } catch (error) {
    if (error instanceof EngineFault) return { ...error.failure, message: error.message };
    throw error;
  }
  return assert.fail("the store opened");
}

describe("starting with a missing or damaged store", () => {
  for (const [name, lose] of Object.entries(losses)) {
    onEachEngine(
      `a lost store is recreated if its state can be recovered: ${name}`,
      async (engine) => {
        const directory = await lostStore(engine, lose);
        const { log, lines } = recordingLog();

        const backend = openLmdbBackend(backendOptions(directory, { engine, logBase: image, log }));
        assert.equal(rowsOf(backend.engine), "none");
        await submit(backend.engine, { puts: numbered({ from: 0, to: 3, valueBytes: 10 }) });
        await backend.close();

        const asides = fs.readdirSync(path.dirname(directory)).filter((each) => each !== "store");
        const isThere = !/missing|empty/.test(name);
        assert.deepEqual(asides, isThere ? ["store.damaged-1"] : []);
        assert.equal(lines.length, 1);

        // Afterwards the store works normally.
        const again = openLmdbBackend(
          backendOptions(directory, { engine, logBase: image, mayRebuild: false }),
        );
        assert.notEqual(rowsOf(again.engine), "none");
        await again.close();
      },
    );

    onEachEngine(
      `a lost store is rejected and left unchanged if its state cannot be recovered: ${name}`,
      async (engine) => {
        const directory = await lostStore(engine, lose);
        const before = treeOf(directory);
        const options = backendOptions(directory, { engine, logBase: image, mayRebuild: false });

        const { kind, message } = failureOf(() => openLmdbBackend(options));

        assert.equal(kind, /missing|empty/.test(name) ? "missing" : "damagedFile");
        assert.ok(message.includes(dataOf(directory)), message);
        assert.match(message, /the log is complete from entry 10 to 20$/);
        if (kind === "damagedFile") assert.match(message, /at page \d+, offset \d+: /);
        assert.deepEqual(treeOf(directory), before);
      },
    );
  }

  onEachEngine("a lost store is rebuilt from the log if nothing was compacted", async (engine) => {
    const directory = await lostStore(engine, losses["a missing file"] ?? assert.fail());
    const { log, lines } = recordingLog();
    await openLmdbBackend(backendOptions(directory, { engine, mayRebuild: false, log })).close();
    assert.deepEqual(lines, [], "a first start looks the same");
  });

  onEachEngine("keeps only a limited number of damaged copies", async (engine) => {
    const directory = await lostStore(engine, losses.garbage ?? assert.fail());
    for (let round = 1; round <= 3; round++) {
      await openLmdbBackend(backendOptions(directory, { engine })).close();
      const asides = fs.readdirSync(path.dirname(directory)).filter((each) => each !== "store");
      assert.deepEqual(asides, [`store.damaged-${round}`]);
      assert.equal(asides.length, damagedStoresMax);
      losses.garbage?.(directory);
    }
  });

  onEachEngine("a lost store is replaced by a completely received snapshot", async (engine) => {
    const directory = await lostStore(engine, () => {});
    const backend = openLmdbBackend(backendOptions(directory, { engine }));
    const incoming = backend.begin();
    await new Promise((done) => incoming.add(numbered({ from: 0, to: 9, valueBytes: 9 }), done));
    await new Promise((done) => incoming.finish(image, done));
    await backend.close();
    losses.garbage?.(directory);

    const next = openLmdbBackend(
      backendOptions(directory, { engine, logBase: image, mayRebuild: false }),
    );

    assert.match(rowsOf(next.engine), /^9:/);
    await next.close();
  });
});

describe("starting with the store of another member or cluster", () => {
  const rows = [
    { owner: { ...storeOwner, clusterId: 1n }, kind: "foreignCluster", says: "cluster" },
    { owner: { ...storeOwner, memberId: 1n }, kind: "foreignMember", says: "member" },
  ] as const;
  for (const { owner, kind, says } of rows) {
    onEachEngine(`a foreign store is rejected if its ${says} ID differs`, async (engine) => {
      const directory = await lostStore(engine, () => {});
      const before = fs.readFileSync(dataOf(directory));

      const failure = failureOf(() =>
        openLmdbBackend(backendOptions(directory, { engine, owner })),
      );

      assert.equal(failure.kind, kind);
      const found = says === "cluster" ? "00000000000000c1" : "00000000000000a1";
      assert.equal(
        failure.message,
        `the store belongs to ${says} ${found}, not to 0000000000000001`,
      );
      assert.ok(fs.readFileSync(dataOf(directory)).equals(before), "nothing was changed");

      await openLmdbBackend(backendOptions(directory, { engine })).close();
    });
  }

  onEachEngine("a received snapshot records the receiving member as its owner", async (engine) => {
    const directory = freshDirectory();
    const backend = openLmdbBackend(backendOptions(directory, { engine }));
    const incoming = backend.begin();
    await new Promise((done) => incoming.add(numbered({ from: 0, to: 9, valueBytes: 9 }), done));
    await new Promise((done) => incoming.finish(image, done));
    await new Promise((done) => incoming.commit(done));
    await backend.close();

    const owner = { ...storeOwner, memberId: 1n };
    assert.equal(
      failureOf(() => openLmdbBackend(backendOptions(directory, { engine, owner }))).kind,
      "foreignMember",
    );
  });
});
