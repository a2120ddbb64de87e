// Random saves, truncations and crashes: what was acknowledged is never lost, and what comes back
// is always what the log was after one of its saves.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { LogIndex } from "../../../src/base/brand.ts";
import { Prng } from "../../../src/base/prng.ts";
import { FaultyDisk, sector } from "../../../src/simulator/storage/faultyDisk.ts";
import { type DiskRaftLog, openRaftLog } from "../../../src/storage/wal/raftLog.ts";
import { segmentHeadBytes } from "../../../src/storage/wal/segment.ts";
import { contentsOf, entries, hardState, membership, options } from "./logFixture.ts";

type Step =
  | {
      readonly kind: "save";
      readonly back: number;
      readonly count: number;
      readonly bytes: number;
      readonly newTerm: boolean;
    }
  | { readonly kind: "vote"; readonly vote: number }
  | { readonly kind: "snapshot"; readonly ahead: number }
  | { readonly kind: "compact"; readonly back: number }
  | { readonly kind: "completeSync" }
  | { readonly kind: "crash"; readonly seed: number; readonly lossOneIn: number };

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constant("save" as const),
      back: fc.nat({ max: 4 }),
      count: fc.integer({ min: 1, max: 5 }),
      bytes: fc.oneof(fc.nat({ max: 40 }), fc.nat({ max: 1500 })),
      newTerm: fc.boolean(),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("vote" as const),
      vote: fc.integer({ min: 1, max: 9 }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant("snapshot" as const), ahead: fc.nat({ max: 20 }) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant("compact" as const), back: fc.nat({ max: 5 }) }),
  },
  { weight: 4, arbitrary: fc.constant<Step>({ kind: "completeSync" }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("crash" as const),
      seed: fc.nat(),
      lossOneIn: fc.constantFrom(1, 2, 10),
    }),
  },
);

interface LogContents {
  readonly log: string;
  readonly vote: string;
}

/** A log, the disk below it, and every state that it may come back to. */
class Run {
  #disk = new FaultyDisk();
  #log: DiskRaftLog;
  #term = 1;
  #saves = 0;
  /** States after each save since the last acknowledged one, which is first. */
  #states: { readonly id: number; readonly picture: LogContents }[];
  readonly #sync: "inline" | "pooled";

  constructor(sync: "inline" | "pooled") {
    this.#sync = sync;
    this.#log = this.#open(true);
    this.#states = [{ id: 0, picture: this.#picture() }];
  }

  take(step: Step): void {
    switch (step.kind) {
      case "save": {
        if (step.newTerm) this.#term++;
        const from = Math.max(this.#log.firstIndex(), this.#log.lastIndex() + 1 - step.back);
        const write = {
          hardState: step.newTerm
            ? hardState({ term: this.#term, vote: 0n, commit: 0 })
            : undefined,
          entries: entries({ from, to: from + step.count, term: this.#term, bytes: step.bytes }),
        };
        this.#save(write);
        break;
      }
      case "vote":
        this.#save({
          hardState: hardState({ term: this.#term, vote: BigInt(step.vote), commit: 0 }),
          entries: [],
        });
        break;
      case "snapshot": {
        const index = LogIndex(this.#log.lastIndex() + step.ahead);
        const { term } = hardState({ term: this.#term, vote: 0n, commit: 0 });
        this.#save({ snapshot: { index, term, membership }, entries: [] });
        this.#acknowledgeAll();
        break;
      }
      case "compact": {
        const index = LogIndex(Math.max(0, this.#log.lastIndex() - step.back));
        const held = index > this.#log.base().index;
        this.#log.compact(index, membership);
        if (held) this.#acknowledgeAll();
        break;
      }
      case "completeSync":
        this.#disk.completeSync();
        break;
      case "crash":
        this.#crash(step.seed, step.lossOneIn);
        break;
    }
  }

  #save(write: Parameters<DiskRaftLog["save"]>[0]): void {
    const id = ++this.#saves;
    const durable = this.#log.save(write, true, (error) => {
      assert.equal(error, undefined);
      this.#acknowledge(id);
    });
    this.#states.push({ id, picture: this.#picture() });
    if (durable) this.#acknowledge(id);
  }

  #acknowledge(id: number): void {
    this.#states = this.#states.filter((state) => state.id >= id);
  }

  #acknowledgeAll(): void {
    this.#states = [{ id: this.#saves, picture: this.#picture() }];
  }

  #crash(seed: number, lossOneIn: number): void {
    const random = new Prng(seed);
    this.#disk = this.#disk.crash(() => !random.oneIn(lossOneIn));
    this.#log = this.#open(false);
    const found = this.#picture();

    // An unsynced vote that follows the recovered entries may be recovered too.
    const at = this.#states.findIndex(({ picture }) => picture.log === found.log);
    const allowed = this.#states.map(({ picture }) => `${picture.log} ${picture.vote}`);
    const reason = `came back as\n${found.log} ${found.vote}\nnot one of\n${allowed.join("\n")}`;
    assert.ok(at >= 0, reason);
    assert.ok(
      this.#states.slice(at).some(({ picture }) => picture.vote === found.vote),
      reason,
    );

    this.#acknowledgeAll();
  }

  #open(mayCreate: boolean): DiskRaftLog {
    const segmentBytesMax = segmentHeadBytes + 12 * sector;
    const changed = {
      sync: this.#sync,
      mayCreate,
      segmentBytesMax,
      recentBytesMax: 1000,
      largeSyncBytes: 1024,
    };
    return openRaftLog(options(this.#disk, changed));
  }

  // Without the commit, which a restart may move within its bounds.
  #picture(): LogContents {
    const { state, ...log } = contentsOf(this.#log);
    const text = JSON.stringify(log, (_, value) =>
      typeof value === "bigint" ? `${value}` : value,
    );
    return { log: text, vote: `${state.vote} in term ${state.term}` };
  }
}

for (const sync of ["inline", "pooled"] as const) {
  test(`a crash never loses what was acknowledged: ${sync}`, async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 60 }), (steps) => {
        const run = new Run(sync);
        for (const next of steps) run.take(next);
        run.take({ kind: "crash", seed: 1, lossOneIn: 2 });
      }),
      { numRuns: 1000 },
    );
  });
}
