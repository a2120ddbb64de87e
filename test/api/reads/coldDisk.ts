// A member whose rows are not in memory, and whose fetches end when a test says so.
import { copyBytes, toLatin1 } from "../../../src/base/bytes.ts";
import { override } from "../../../src/simulator/doubles.ts";
import {
  type ColdReads,
  type PinnedRows,
  runBytes,
  type ScanRange,
  Table,
} from "../../../src/storage/engine.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import { LocalServer, message } from "../localServer.ts";

export const keyCount = 1_200;

type Visit = (key: Uint8Array, value: Uint8Array) => boolean;

/** Records the rows that were read without having been fetched. */
export class Disk implements ColdReads {
  isCold = false;
  waitCount = 0;
  blockingReads = 0;
  /** The next read waits for the disk, which shows that the store is cold. */
  isEvicted = false;
  readonly fetches: (() => void)[] = [];
  /** Visits the rows from a key on, without counting that as a read. */
  scanFrom = (_from: Uint8Array, _visit: Visit): void => {};
  readonly #fetched = new Set<string>();

  fetch(keys: Uint8Array, keyBytes: number, done: () => void): void {
    this.fetches.push(() => {
      for (let at = 0; at < keys.length; at += keyBytes) {
        this.#fetched.add(toLatin1(keys.subarray(at, at + keyBytes)));
      }
      done();
    });
  }

  fetchRun(from: Uint8Array, done: (end: Uint8Array | undefined) => void): void {
    this.fetches.push(() => {
      let bytes = 0;
      let end: Uint8Array | undefined;
      this.scanFrom(from, (key, value) => {
        this.#fetched.add(toLatin1(key));
        if (bytes >= runBytes) end = copyBytes(key);
        bytes += value.length;
        return end === undefined;
      });
      done(end);
    });
  }

  onRead(table: Table, key: Uint8Array): void {
    if (table !== Table.key) return;
    if (this.isEvicted) {
      this.isEvicted = false;
      this.isCold = true;
      this.waitCount++;
    }
    if (this.isCold && !this.#fetched.has(toLatin1(key))) this.blockingReads++;
  }

  /** Rows that are written from now on stay in memory. */
  onWrite(key: Uint8Array): void {
    if (this.isCold) this.#fetched.add(toLatin1(key));
  }

  /** Runs the member and ends its fetches, until `isDone` or until no more follow. */
  async finish(server: LocalServer, isDone = (): boolean => true): Promise<void> {
    for (let rounds = 0; rounds < 10_000 && (this.fetches.length > 0 || !isDone()); rounds++) {
      this.fetches.shift()?.();
      server.cluster.tick(1);
    }
    await server.settle();
  }
}

export async function filledServer(disk: Disk, valueBytes = 0): Promise<LocalServer> {
  let hasEngine = false;
  class Engine extends MemoryEngine {
    readonly cold = disk;

    constructor(options: ConstructorParameters<typeof MemoryEngine>[0]) {
      super(options);
      if (!hasEngine) {
        disk.scanFrom = (from, visit) => super.scan({ table: Table.key, from }, visit);
      }
      hasEngine = true;
    }

    override get(table: Table, key: Uint8Array): Uint8Array | undefined {
      disk.onRead(table, key);
      return super.get(table, key);
    }

    override scan(range: ScanRange, visit: Visit): void {
      super.scan(range, (key, value) => {
        disk.onRead(range.table, key);
        return visit(key, value);
      });
    }

    override submit(...[batch, done]: Parameters<MemoryEngine["submit"]>): void {
      for (const { key } of batch.puts) disk.onWrite(key);
      super.submit(batch, done);
    }

    override pin(): PinnedRows {
      const pin = super.pin();
      return override(pin, {
        next: (visit) =>
          pin.next((row) => {
            disk.onRead(row.table, row.key);
            return visit(row);
          }),
      });
    }
  }
  const server = new LocalServer({
    engineOf: (options) => new Engine(options),
    thresholds: { recentBytesMax: 0 },
  });
  for (let i = 0; i < keyCount; i++) {
    const value = `value ${i}`.padEnd(valueBytes);
    server.call("loader", "/etcdserverpb.KV/Put", message(`key/${i}`, value));
    if (i % 100 === 0) server.cluster.tick(1);
  }
  server.cluster.tick(30);
  await server.settle();
  return server;
}
