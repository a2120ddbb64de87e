// A file system with a size, and the space that a member's log and store take on it.

import type { Random } from "../../base/ports.ts";
import type { DiskPort } from "../../member/ports.ts";
import type { Engine, TableRow } from "../../storage/engine.ts";
import { EngineFault } from "../../storage/engineFault.ts";
import type { IncomingStore, StoreBackend } from "../../storage/storeBackend.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import { override } from "../doubles.ts";
import type { Sites } from "../faults/sites.ts";
import type { Features } from "../features.ts";

/** The members count it as a MiB (features.ts). */
export const kib = 1_024;

const entryOverheadBytes = 24;
const rowOverheadBytes = 64;
const measureUsMax = 5_000;

export class Volume {
  readonly id: number;
  /** The log is out of space when its next segment does not fit. */
  readonly segmentBytes: number;
  sizeBytes: number;
  /** Whether another program has taken all free space. */
  isTaken = false;
  readonly users: VolumeUser[] = [];

  constructor(id: number, sizeBytes: number, segmentBytes: number) {
    this.id = id;
    this.segmentBytes = segmentBytes;
    this.sizeBytes = sizeBytes;
  }

  get usedBytes(): number {
    return this.users.reduce((sum, user) => sum + user.usedBytes, 0);
  }

  get freeBytes(): number {
    if (this.isTaken) return 0;
    return Number.isFinite(this.sizeBytes)
      ? Math.max(0, this.sizeBytes - this.usedBytes)
      : Infinity;
  }

  heal(): void {
    this.sizeBytes = Infinity;
    this.isTaken = false;
  }
}

/** @returns the volume of each member, or none if this seed's disks have no size. */
export function drawVolumes(random: Random, features: Features, count: number): readonly Volume[] {
  const bytes = features.diskKib * kib;
  if (bytes === 0) return [];

  // Both sizes of segments occur, although every simulated disk is small.
  const segmentBytes = (features.diskKib === 80 ? 4 : 16) * kib;
  if (features.sharedDisk > 0) {
    return new Array<Volume>(count).fill(new Volume(0, count * bytes, segmentBytes));
  }
  return Array.from(
    { length: count },
    (_, id) => new Volume(id, bytes + random.integer(bytes), segmentBytes),
  );
}

interface UserParts {
  readonly random: Random;
  readonly sites: Sites;
  /** Runs later, unless the member crashes first. */
  readonly later: (delayUs: number, run: () => void) => void;
  readonly log: () => RaftLog;
  readonly engine: () => Engine;
}

type Done = (error: Error | undefined) => void;

/** The files of one member. As in LMDB, that of the store shrinks only when it is replaced. */
export class VolumeUser {
  readonly volume: Volume;
  readonly port: DiskPort;
  readonly #parts: UserParts;
  #fileBytes = 0;
  #incomingBytes = 0;
  /** The size of the log, while it has these entries. */
  #logSize = { entries: "", bytes: 0 };

  constructor(volume: Volume, parts: UserParts) {
    this.volume = volume;
    this.#parts = parts;
    volume.users.push(this);
    this.port = {
      id: volume.id,
      segmentBytes: volume.segmentBytes,
      measure: (done) => {
        const { freeBytes } = volume;
        this.#soon(() => done({ storeBytes: freeBytes, logBytes: freeBytes }));
      },
    };
  }

  get fileBytes(): number {
    this.#fileBytes = Math.max(this.#fileBytes, this.#parts.engine().size().inUseBytes);
    return this.#fileBytes;
  }

  get usedBytes(): number {
    return this.fileBytes + this.#incomingBytes + this.logBytes;
  }

  get logBytes(): number {
    const log = this.#parts.log();
    const entries = `${log.firstIndex()} ${log.lastIndex()} ${log.term(log.lastIndex())}`;
    if (entries !== this.#logSize.entries) {
      this.#logSize = { entries, bytes: 0 };
      log.visitSizes((_, bytes) => {
        this.#logSize.bytes += bytes + entryOverheadBytes;
      });
    }
    return this.#logSize.bytes;
  }

  get isLogOutOfSpace(): boolean {
    return this.volume.freeBytes < this.volume.segmentBytes;
  }

  /** A start removes an incoming store, and the other program has ended by then. */
  onCrash(): void {
    this.#incomingBytes = 0;
    this.volume.isTaken = false;
  }

  limitEngine(engine: Engine): Engine {
    return override(engine, {
      size: () => ({ inUseBytes: engine.size().inUseBytes, allocatedBytes: this.fileBytes }),
      submit: (batch, done) => {
        const growthBytes = engine.size().inUseBytes + sumBytes(batch.puts) - this.fileBytes;
        if (this.#fits(growthBytes, done)) engine.submit(batch, done);
      },
    });
  }

  limitBackend(backend: StoreBackend): StoreBackend {
    return {
      get engine() {
        return backend.engine;
      },
      freeBytes: () => this.volume.freeBytes,
      sync: (done) => {
        this.#parts.sites.count("space.storeSynced");
        this.#soon(() => done(true));
      },
      begin: () => this.#limitIncoming(backend.begin()),
      close: () => backend.close(),
    };
  }

  #limitIncoming(incoming: IncomingStore): IncomingStore {
    let isAbandoned = false;
    const take = (rows: readonly TableRow[], done: Done): boolean => {
      const bytes = sumBytes(rows);
      const fits = this.#fits(bytes, (error) => isAbandoned || done(error));
      if (fits) this.#incomingBytes += bytes;
      return fits;
    };
    const afterSwap =
      (done: Done): Done =>
      (error) => {
        this.#incomingBytes = 0;
        this.#fileBytes = 0;
        done(error);
      };

    return {
      add: (rows, done) => {
        if (take(rows, done)) incoming.add(rows, done);
      },
      change: (batch, done) => {
        if (take(batch.puts, done)) incoming.change(batch, done);
      },
      finish: (at, done) => incoming.finish(at, done),
      commit: (done) => incoming.commit(afterSwap(done)),
      replace: (done) => incoming.replace(afterSwap(done)),
      abandon: () => {
        isAbandoned = true;
        this.#incomingBytes = 0;
        incoming.abandon();
      },
    };
  }

  /** Calls `fail` unless the bytes fit. */
  #fits(bytes: number, fail: Done): boolean {
    if (bytes <= this.volume.freeBytes) return true;
    this.#parts.sites.count("space.storeFull");
    this.#soon(() => fail(new EngineFault({ kind: "noSpace" })));
    return false;
  }

  #soon(run: () => void): void {
    this.#parts.later(1 + this.#parts.random.integer(measureUsMax), run);
  }
}

const sumBytes = (rows: readonly TableRow[]): number =>
  rows.reduce((sum, { key, value }) => sum + key.length + value.length + rowOverheadBytes, 0);
