// One member's log and store across restarts, with writes that are slow, stall or fail. A crash
// loses or tears incomplete writes.

import { type LogIndex, type MemberId, Term } from "../../base/brand.ts";
import { emptyBytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";
import type {
  Entry,
  InitialState,
  Membership,
  RepairFloor,
  SnapshotMeta,
} from "../../raft/types.ts";
import { encodeSavedState, freshState, savedStateKey } from "../../state/mvcc/savedState.ts";
import { type Engine, Table, type TableRow } from "../../storage/engine.ts";
import { EngineFault } from "../../storage/engineFault.ts";
import { MemoryBackend } from "../../storage/memory/memoryBackend.ts";
import { MemoryEngine } from "../../storage/memory/memoryEngine.ts";
import type { StoreBackend } from "../../storage/storeBackend.ts";
import { LogFault, type LogWrite, type RaftLog } from "../../storage/wal/log.ts";
import { check } from "../checkers/violation.ts";
import type { EventQueue } from "../eventQueue.ts";
import { damageKinds } from "../faults/damage.ts";
import type { CrashSite, Sites } from "../faults/sites.ts";
import type { DiskConfig } from "../seedConfig.ts";
import { SimColdReads } from "./coldReads.ts";
import type { DurableRecord } from "./durableRecord.ts";
import { type LogStore, MemoryStore, SegmentStore } from "./logStore.ts";
import { backendWith } from "./simBackend.ts";
import { type Volume, VolumeUser } from "./volume.ts";

export interface DiskParts {
  readonly id: MemberId;
  readonly queue: EventQueue;
  readonly random: Prng;
  readonly sites: Sites;
  readonly config: DiskConfig;
  /** See `Features.coldReadUs`. */
  readonly coldReadUs?: number;
  /** Without it, the disk has no size. */
  readonly volume?: Volume | undefined;
  readonly durable: DurableRecord;
  /** Runs later, unless the member crashes first. */
  readonly later: (delayUs: number, run: () => void) => void;
  /** A save was handed over; it can be read from `log`. */
  readonly onSave: (write: LogWrite, log: RaftLog) => void;
  /** The store is given a batch. */
  readonly onStoreWrite: () => void;
  /** Whether enough other members are intact to repair this one. */
  readonly mayDamage: () => boolean;
  /** Reports that the durable content of the disk has changed. */
  readonly onDurable: () => void;
  /** The disk is about to forget its latest terms and votes. */
  readonly onRollback: () => void;
}

const healed = { syncUsMax: 500, storeUsMax: 5_000, stall: 0, fail: 0, damage: 0 } as const;
const stallFactor = 100;
/** The upper limit of any random delay. */
const delayUsMax = 15_000_000;
const storePollUs = 100_000;

export class SimDisk {
  /** The space that the log and the store take, if the disk has a size. */
  readonly files: VolumeUser | undefined;
  readonly #parts: DiskParts;
  readonly #store: LogStore;
  #config: DiskConfig;
  #backend: MemoryBackend;
  #isStoreLost = false;
  #preloaded: readonly TableRow[] = [];

  /** When the last save so far will be durable. */
  #lastSyncEndsAtUs = 0;
  /** When the store will have finished all writes submitted so far. */
  #storeIdleAtUs = 0;

  /** Everything takes this many times longer. */
  slowness = 1;
  #extraSyncUs = 0;
  #extraStoreUs = 0;
  #coldReadUs: number;
  /** The completions of a log that hangs until it is healed. */
  #hungSyncs: (() => void)[] | undefined;
  #isFull = false;

  constructor(parts: DiskParts, membership: Membership) {
    this.#parts = parts;
    this.#config = parts.config;
    this.#coldReadUs = parts.coldReadUs ?? 0;
    this.#store = this.#newStore(membership);
    this.#backend = this.#newBackend();
    parts.durable.reload(this.#store.log);

    const contents = { log: () => this.#store.log, engine: () => this.#backend.engine };
    this.files = parts.volume && new VolumeUser(parts.volume, { ...parts, ...contents });
  }

  /**
   * Puts rows into the store before the first start. They survive the loss of the store: the log of
   * a real restore starts after its rows, so a member gets them back from a leader before it votes.
   */
  preload(puts: readonly TableRow[]): void {
    this.#preloaded = puts;
    this.#backend.engine.adopt(engineWith(puts));
  }

  /** Lets the log and the store begin after an index, before the first start. */
  skipEntries(index: LogIndex, membership: Membership): void {
    const term = Term(1);
    const value = encodeSavedState({ ...freshState, applied: { index, term } });
    this.preload([...this.#preloaded, { table: Table.meta, key: savedStateKey, value }]);
    this.#store.beginAfter({ index, term, membership });
    this.#parts.durable.reload(this.#store.log);
  }

  /** The time at which the log and the store will have finished all writes submitted so far. */
  get idleUs(): number {
    return Math.max(this.#lastSyncEndsAtUs, this.#storeIdleAtUs);
  }

  /** Rows of keys that the store holds. */
  get storedRows(): number {
    return this.#backend.engine.rowCount(Table.key);
  }

  /** Log and store as the next incarnation of the member finds them. */
  open(): { readonly log: RaftLog; readonly backend: StoreBackend } {
    const { files } = this;
    const backend = files?.limitBackend(this.#backend) ?? this.#backend;
    this.#isStoreLost = false;
    return {
      log: new InstrumentedLog(this.#store, this.#parts, {
        failOneIn: () => this.#config.fail,
        isFull: () => this.#isFull,
        files,
      }),
      backend: backendWith(
        backend,
        (engine) => this.#instrumentEngine(files?.limitEngine(engine) ?? engine),
        (site) => this.#parts.sites.pass(this.#parts.id, site),
      ),
    };
  }

  /**
   * @returns what survived of unfinished writes.
   * @throws {LogFault} when the log is not trusted.
   */
  crash(): string {
    const { durable, onDurable } = this.#parts;
    this.#lastSyncEndsAtUs = 0;
    this.#storeIdleAtUs = 0;
    if (this.#hungSyncs !== undefined) this.#hungSyncs = [];

    this.files?.onCrash();
    const survived = this.#store.crash();
    this.#backend = this.#backend.afterCrash(this.#store.log.base());
    durable.reload(this.#store.log);

    const damage = this.#damage();
    durable.reload(this.#store.log);
    onDurable();
    return damage === undefined ? survived : `${survived}; ${damage}`;
  }

  /** Whether it has lost acknowledged data and is not repaired yet. */
  get isDamaged(): boolean {
    const { forgotten, hasRepairFloor } = this.#parts.durable;
    if (this.#isStoreLost || forgotten !== undefined || hasRepairFloor) return true;
    return this.#store.log.initialState().repair !== undefined;
  }

  /**
   * Call it, and its result, while the member is down.
   * @returns a function that restores log and store, unless the cluster could not survive that.
   */
  saveImage(): () => boolean {
    if (this.#isStoreLost) return () => false;

    const { durable, sites, mayDamage, onRollback, onDurable } = this.#parts;
    const restoreLog = this.#store.saveImage();
    const engine = cloneEngine(this.#backend.engine);

    return () => {
      // No leader could reveal a term in which the member has acknowledged nothing.
      if (this.isDamaged || !mayDamage() || durable.hardState.term > durable.end.term) return false;

      sites.count("disk.rollback");
      durable.onRollback();
      onRollback();

      restoreLog();
      this.#backend = this.#newBackend();
      this.#backend.engine.adopt(engine);
      durable.reload(this.#store.log);
      onDurable();
      return true;
    };
  }

  /** Creating the next log segment fails with ENOSPC. A disk with a size has no free space. */
  fill(): void {
    if (this.files !== undefined) this.files.volume.isTaken = true;
    this.#store.fill();
  }

  /** Not even the log's last segment has space for an entry. */
  exhaust(): void {
    this.#isFull = true;
  }

  #damage(): string | undefined {
    const { random, sites, durable, mayDamage } = this.#parts;
    if (!random.oneIn(this.#config.damage) || !mayDamage()) return undefined;

    durable.onDamage();
    const kind = damageKinds[random.integer(damageKinds.length + 1)];
    if (kind === undefined) {
      this.#backend = this.#newBackend();
      if (this.#preloaded.length > 0) this.preload(this.#preloaded);
      this.#isStoreLost = true;
      sites.count("disk.store lost");
      return "the store is lost";
    }

    const damage = this.#store.damage(kind);
    if (damage !== undefined) sites.count(`disk.${kind}`);
    if (this.isDamaged) sites.count("disk.logRepair");
    return damage;
  }

  #newBackend(): MemoryBackend {
    const { later, queue } = this.#parts;
    return new MemoryBackend({
      defer: (run) => {
        const us = this.#delayUs(this.#config.storeUsMax);
        this.#storeIdleAtUs = Math.max(this.#storeIdleAtUs, queue.nowUs + us);

        const sinceUs = queue.nowUs;
        const complete = (): void => {
          if (queue.nowUs < sinceUs + this.#extraStoreUs) later(storePollUs, complete);
          else run();
        };
        later(us, complete);
      },
    });
  }

  /** Each sync of the log takes `us` longer. */
  delaySyncs(us: number): void {
    this.#extraSyncUs = us;
  }

  /** Each write of the store takes at least `us`, including those in progress. */
  delayStore(us: number): void {
    this.#extraStoreUs = us;
  }

  get isLogSlow(): boolean {
    return this.#extraSyncUs > 0;
  }

  get isStoreSlow(): boolean {
    return this.#extraStoreUs > 0;
  }

  hangUntilHealed(): void {
    this.#hungSyncs ??= [];
  }

  /** No further sync of the log completes during the next `us`. */
  hang(us: number): void {
    this.#lastSyncEndsAtUs = Math.max(this.#lastSyncEndsAtUs, this.#parts.queue.nowUs + us);
  }

  heal(): void {
    this.#config = { ...this.#config, ...healed };
    this.#coldReadUs = Math.min(this.#coldReadUs, healed.syncUsMax);
    this.#store.makeSpace();
    this.slowness = 1;
    this.#extraSyncUs = 0;
    this.#extraStoreUs = 0;
    this.#isFull = false;
    this.files?.volume.heal();

    const hung = this.#hungSyncs ?? [];
    this.#hungSyncs = undefined;
    for (const complete of hung) this.#whenSynced(complete);
  }

  #whenSynced(complete: () => void): void {
    if (this.#hungSyncs === undefined) this.#parts.later(this.#syncDelayUs(), complete);
    else this.#hungSyncs.push(complete);
  }

  #newStore(membership: Membership): LogStore {
    const { id, random, later, config } = this.#parts;
    const parts = {
      id,
      membership,
      random,
      whenSynced: (complete: () => void) => this.#whenSynced(complete),
      defer: (run: () => void) => later(0, run),
    };
    return config.log === "memory" ? new MemoryStore(parts) : new SegmentStore(parts, config.log);
  }

  /** Saves become durable in order. */
  #syncDelayUs(): number {
    const { nowUs } = this.#parts.queue;
    this.#lastSyncEndsAtUs = Math.max(
      this.#lastSyncEndsAtUs,
      nowUs + this.#extraSyncUs + this.#delayUs(this.#config.syncUsMax),
    );
    return this.#lastSyncEndsAtUs - nowUs;
  }

  #delayUs(usMax: number): number {
    const { random, sites } = this.#parts;
    let us = 1 + random.integer(usMax);
    if (random.oneIn(this.#config.stall)) {
      sites.count("disk.stall");
      us *= stallFactor;
    }
    return Math.min(us * this.slowness, delayUsMax);
  }

  #instrumentEngine(engine: Engine): Engine {
    const pass = (site: CrashSite) => this.#parts.sites.pass(this.#parts.id, site);
    const cold =
      this.#coldReadUs > 0
        ? new SimColdReads(this.#parts, engine, () => this.#coldReadUs)
        : undefined;

    return {
      cold,
      get: (table, key) => {
        if (table === Table.key) cold?.onRead();
        return engine.get(table, key);
      },
      rowCount: (table) => engine.rowCount(table),
      scan: (range, visit) => {
        if (range.table === Table.key) cold?.onRead();
        engine.scan(range, visit);
      },
      submit: (batch, done) => {
        pass("store.submit");
        this.#parts.onStoreWrite();

        const { random, sites, later } = this.#parts;
        if (random.oneIn(this.#config.fail)) {
          sites.count("store.fail");
          later(1, () => done(new EngineFault({ kind: "io", reason: "EIO" })));
          return;
        }

        engine.submit(batch, (error) => {
          pass("store.done");
          done(error);
        });
        pass("store.submitted");
      },
      size: () => engine.size(),
      pin: () => engine.pin(),
      close: () => engine.close(),
    };
  }
}

export function cloneEngine(engine: Engine): MemoryEngine {
  const puts: TableRow[] = [];
  for (const table of Object.values(Table)) {
    engine.scan({ table, from: emptyBytes }, (key, value) => {
      puts.push({ table, key, value });
      return true;
    });
  }
  return engineWith(puts);
}

export function engineWith(puts: readonly TableRow[]): MemoryEngine {
  const engine = new MemoryEngine({ defer: (run) => run() });
  engine.submit({ puts, deletes: [] }, () => {});
  return engine;
}

interface LogFaults {
  readonly failOneIn: () => number;
  readonly isFull: () => boolean;
  readonly files: VolumeUser | undefined;
}

/** Reports saves, records when they are durable, and injects failures. */
class InstrumentedLog implements RaftLog {
  readonly #store: LogStore;
  readonly #inner: RaftLog;
  readonly #parts: DiskParts;
  readonly #faults: LogFaults;
  /** Saves that are not known to be durable, oldest first. */
  #unsynced: LogWrite[] = [];
  #failed = false;

  constructor(store: LogStore, parts: DiskParts, faults: LogFaults) {
    this.#store = store;
    this.#inner = store.log;
    this.#parts = parts;
    this.#faults = faults;
  }

  save(write: LogWrite, mustSync: boolean, done: (error?: Error) => void): boolean {
    const { id, sites, random, onSave, later } = this.#parts;
    sites.pass(id, "log.save");
    if (random.oneIn(this.#faults.failOneIn())) this.#failed = true;
    if (write.repair !== undefined && this.#inner.initialState().repair === undefined) {
      const { wasRolledBack } = this.#parts.durable;
      check(wasRolledBack, "durability", () => `m${id} detects a rollback of an intact disk`);
      sites.count("rollback.detected");
    }

    this.#unsynced.push(write);
    const onDone = (error?: Error): void => {
      if (error === undefined) this.#synced(write);
      sites.pass(id, "log.done");
      done(error ?? this.#fault());
    };
    const isDurable = this.#inner.save(write, mustSync, onDone);
    onSave(write, this.#inner);
    this.#store.afterSave();
    if (isDurable) this.#synced(write);
    sites.pass(id, "log.saved");

    if (!isDurable || !this.#failed) return isDurable;
    later(1, () => done(this.#fault()));
    return false;
  }

  get isOutOfSpace(): boolean {
    const { isFull, files } = this.#faults;
    return isFull() || files?.isLogOutOfSpace === true || this.#inner.isOutOfSpace;
  }

  hasSpace(bytes: number): boolean {
    const { isFull, files } = this.#faults;
    return (
      !isFull() && bytes <= (files?.volume.freeBytes ?? Infinity) && this.#inner.hasSpace(bytes)
    );
  }

  checkSpace(): void {
    this.#inner.checkSpace();
    this.#store.afterSave();
  }

  initialState(): InitialState {
    return this.#inner.initialState();
  }

  base(): SnapshotMeta {
    return this.#inner.base();
  }

  firstIndex(): LogIndex {
    return this.#inner.firstIndex();
  }

  lastIndex(): LogIndex {
    return this.#inner.lastIndex();
  }

  term(index: LogIndex): ReturnType<RaftLog["term"]> {
    return this.#inner.term(index);
  }

  entries(range: { from: LogIndex; to: LogIndex; bytesMax: number }): readonly Entry[] {
    return this.#inner.entries(range);
  }

  visitSizes(visit: (index: number, bytes: number) => void): void {
    this.#inner.visitSizes(visit);
  }

  compact(index: LogIndex, membership: Membership): void {
    const { id, sites } = this.#parts;
    sites.pass(id, "log.compact");
    this.#inner.compact(index, membership);
    this.#allSynced();
    sites.pass(id, "log.compacted");
  }

  restart(base: SnapshotMeta, floor: RepairFloor): void {
    // A repair would hide that the member itself lost data in a crash.
    check(
      this.#parts.config.damage > 0,
      "durability",
      () => `m${this.#parts.id} discards its log although its disk is undamaged`,
    );

    this.#inner.restart(base, floor);
    this.#allSynced();
    this.#parts.sites.count("log.restart");
  }

  close(): void {
    this.#inner.close();
  }

  /** An operation that syncs also makes all earlier saves durable. */
  #allSynced(): void {
    this.#unsynced = [];
    this.#store.afterSave();
    this.#parts.durable.reload(this.#inner);
    this.#parts.onDurable();
  }

  /** Records that this save and all earlier ones are durable. */
  #synced(write: LogWrite): void {
    const { durable, onDurable } = this.#parts;
    for (let left = this.#unsynced.indexOf(write) + 1; left > 0; left--) {
      const saved = this.#unsynced.shift();
      if (saved !== undefined) durable.saved(saved);
    }
    onDurable();
  }

  #fault(): LogFault | undefined {
    if (!this.#failed) return undefined;
    this.#parts.sites.count("disk.fail");
    return new LogFault({ kind: "io", file: "sim", code: "EIO" });
  }
}
