// The state machine and the store of a member, opened and scheduled by the member's own code. Each turn
// applies one entry, unless the store is so far behind that a member would pause.

import { LogIndex, Term } from "../../src/base/brand.ts";
import { silentLog } from "../../src/base/ports.ts";
import { systemClock, systemRandom } from "../../src/base/system.ts";
import { openState } from "../../src/member/boot.ts";
import { defaultMemberSettings } from "../../src/member/settings.ts";
import { flushBytes, flushRows, StoreWriter } from "../../src/member/store/storeWriter.ts";
import { EntryKind } from "../../src/raft/types.ts";
import { flushState } from "../../src/restore/writeRows.ts";
import { EventLoop } from "../../src/server/host/eventLoop.ts";
import { GarbageLimit } from "../../src/server/host/memory/garbageLimit.ts";
import { memoryBudgetOf } from "../../src/server/host/memory/memoryLimit.ts";
import { openStore } from "../../src/server/host/openStore.ts";
import type { StoreBackend } from "../../src/storage/storeBackend.ts";
import { MemoryLog } from "../../src/storage/wal/memoryLog.ts";
import { useNativeCrc } from "../../src/storage/wal/nativeCrc.ts";
import { removeDir, tempDir } from "../harness/tempDir.ts";
import { type Latencies, newLatencies, recordMs } from "../load/histogram.ts";
import { type Timeline, TimelineRecorder } from "../load/timeline.ts";
import type { ApplyOptions } from "../options.ts";
import { type NextEntry, origin, stamp } from "./entries.ts";

export interface AppliedRun {
  /** Of each entry with all its commands. */
  readonly latencies: Latencies;
  /** It ends with the last entry, before the store's last write. */
  readonly timeline: Timeline;
}

const { member } = origin;
const settings = defaultMemberSettings;

export class ApplyPath implements AsyncDisposable {
  readonly #options: ApplyOptions;
  readonly #directory: string | undefined;
  readonly #backend: StoreBackend;
  readonly #parts: ReturnType<typeof openState>;

  constructor(options: ApplyOptions) {
    this.#options = options;
    // Without a store, the state machine is that of a member on disk.
    if (options.store === "none") useNativeCrc();
    this.#directory = options.store === "lmdb" ? tempDir(options.dataDir) : undefined;
    const budget = memoryBudgetOf(1);
    this.#backend = openStore({
      directory: this.#directory,
      raftLog: new MemoryLog({ membership: { voters: [member], outgoing: [], learners: [] } }),
      owner: { clusterId: 1n, memberId: member },
      log: silentLog,
      cold: { mode: "auto", memoryBytes: budget.bytes },
    });
    this.#parts = openState(
      { ...settings, memory: budget },
      { backend: this.#backend, clock: systemClock, log: silentLog, random: systemRandom },
    );
    this.#parts.memory.addMeter((use) => {
      use.storeBacklogBytes = this.#parts.state.current.store.backlogBytes;
    });
  }

  /** Resolves when the store has the changes of all operations. */
  async run(nextEntry: NextEntry, total: number): Promise<AppliedRun> {
    const { batch, store } = this.#options;
    const [latencies, timeline, startMs] = [newLatencies(), new TimelineRecorder(), now()];
    let [left, lastMs] = [total, startMs];
    await this.#takeTurns(() => {
      const count = Math.min(batch, left);
      const data = nextEntry(count);
      const beginMs = now();
      this.#apply(data);
      lastMs = now();
      timeline.record(lastMs - startMs, recordMs(latencies, lastMs - beginMs), count);
      left -= count;
      return left > 0;
    });
    // The writer would wait for more changes before it wrote a small batch.
    if (store !== "none") await flushState(this.#parts.state.current, this.#backend.engine);
    return { latencies, timeline: timeline.end(lastMs - startMs) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#backend.close();
    if (this.#directory !== undefined) removeDir(this.#directory);
  }

  /** Resolves when `applyNext` has returned false and the store is idle. */
  async #takeTurns(applyNext: () => boolean): Promise<void> {
    const { state, memory } = this.#parts;
    let hasMore = true;
    let loop: EventLoop | undefined;
    await new Promise<void>((resolve, reject) => {
      const turn = (): void => {
        if (hasMore && state.mayApply()) {
          hasMore = applyNext();
          requestTurn();
        }
        memory.update();
        if (this.#options.store === "none") this.#discardRows();
        else writer.turn();
        if (!hasMore && writer.isIdle) resolve();
      };
      loop = new EventLoop({ turn, flush: new GarbageLimit(memory).check });
      const { requestTurn, requestTurnIn } = loop;
      const writer = new StoreWriter({
        log: { appliedIndex: 0, durableIndex: 0 },
        clock: systemClock,
        engine: this.#backend.engine,
        source: state.current,
        onDone: (error) => (error === undefined ? requestTurn() : reject(error)),
        wakeIn: requestTurnIn,
      });
      loop.startTicks(settings.timing.tickMs, () =>
        writer.isOutOfSpace ? reject(new Error("the disk is full")) : requestTurn(),
      );
      requestTurn();
    }).finally(() => loop?.stop());
  }

  #apply(data: Uint8Array): void {
    const applier = this.#parts.state.current;
    const index = LogIndex(applier.applied + 1);
    stamp(data, index);
    applier.apply({ term: Term(1), index, kind: EntryKind.normal, data }, this.#options.wanted);
  }

  #discardRows(): void {
    const applier = this.#parts.state.current;
    if (applier.unflushedRows < flushRows && applier.unflushedBytes < flushBytes) return;
    if (applier.takeBatch() !== undefined) applier.batchWritten();
  }
}

const now = (): number => performance.now();
