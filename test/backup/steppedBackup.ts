// A backup of a scripted cluster to a destination in memory, in virtual time.
import assert from "node:assert/strict";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { type Archive, openArchive } from "../../src/backup/archive.ts";
import {
  type Chunks,
  type Destination,
  DestinationError,
  type StoredObject,
} from "../../src/backup/destination/destination.ts";
import type { Period } from "../../src/backup/format.ts";
import type { BackupSettings } from "../../src/backup/recording.ts";
import { restoreBackup } from "../../src/backup/restore.ts";
import type { RestoreTarget } from "../../src/backup/restorePoint.ts";
import { type BackupOptions, BackupRunner } from "../../src/backup/runner.ts";
import { openScratchFile } from "../../src/backup/snapshots.ts";
import { type Verified, verifyBackup } from "../../src/backup/verify.ts";
import { SnapshotFile } from "../../src/restore/snapshotFile.ts";
import { EtcdDatabase } from "../../src/state/etcdFormat/etcdDatabase.ts";
import type { Row } from "../restore/etcdFileOf.ts";
import { ScriptedCluster } from "./scriptedCluster.ts";
import { SteppedRuntime } from "./steppedRuntime.ts";

/** A recording reads the head, flushes and maintains the destination in separate loops. */
const recordingLoops = 3;
const scratchDirectory = tempDir();
const quiet = { scratchDirectory, onTransfer: () => {}, onWarning: () => {} };

type Step = "create" | "created" | "remove";

class MemoryDestination implements Destination {
  readonly location = "memory";
  readonly files = new Map<string, Buffer>();
  /** Decides which requests fail. After "created", only the response is lost. */
  fails: (step: Step, name: string) => boolean | Promise<boolean> = () => false;

  names(prefix = ""): string[] {
    return [...this.files.keys()].filter((name) => name.startsWith(prefix)).sort();
  }

  async create(name: string, content: Chunks): Promise<boolean> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of content) chunks.push(chunk);
    await this.#reach("create", name);
    if (this.files.has(name)) return false;
    this.files.set(name, Buffer.concat(chunks));
    await this.#reach("created", name);
    return true;
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void> {
    const bytes = this.files.get(name);
    if (bytes === undefined) throw new DestinationError("missing", `${name} is missing`);
    yield bytes;
  }

  async has(name: string): Promise<boolean> {
    return this.files.has(name);
  }

  async list(prefix = ""): Promise<StoredObject[]> {
    return this.names(prefix).map((name) => ({ name, bytes: this.files.get(name)?.length ?? 0 }));
  }

  async remove(name: string): Promise<void> {
    await this.#reach("remove", name);
    this.files.delete(name);
  }

  async #reach(step: Step, name: string): Promise<void> {
    if (await this.fails(step, name)) throw new DestinationError("unavailable", `${step} failed`);
  }
}

const textOf = (rows: readonly Row[]): string[] =>
  rows.map((row) => row.map((part) => Buffer.from(part).toString("latin1")).join());

export class SteppedBackup {
  readonly cluster = new ScriptedCluster("a=1");
  readonly destination = new MemoryDestination();
  readonly runtime = new SteppedRuntime();
  log = "";
  #stop = new AbortController();
  #result: Promise<unknown> = Promise.resolve();
  #isRunning = false;

  /** Returns half a second later. The backup flushes at each full second after this call. */
  async start(
    settings: Partial<BackupSettings> = {},
    options: Partial<BackupOptions> = {},
  ): Promise<this> {
    const write = (message: string, fields?: object): void => {
      this.log += `${message} ${JSON.stringify(fields)}\n`;
    };
    const intervals = { flushIntervalMs: 1_000, idleIntervalMs: 5_000, snapshotIntervalMs: 1e9 };
    const runner = new BackupRunner({
      channel: this.cluster,
      destination: this.destination,
      runtime: this.runtime,
      settings: { ...intervals, keepMs: 0, keepSnapshots: 0, scratchDirectory, ...settings },
      log: { debug: write, info: write, warn: write, error: write },
      ...options,
    });
    this.#stop = new AbortController();
    this.#isRunning = true;
    this.#result = runner
      .run(this.#stop.signal)
      .catch((error: unknown) => error)
      .finally(() => {
        this.#isRunning = false;
        this.runtime.wake();
      });
    await this.pass(0.5);
    return this;
  }

  pass(seconds: number): Promise<void> {
    return this.runtime.advance(
      seconds * 1_000,
      (signals) =>
        !this.#isRunning || signals.includes(this.#stop.signal) || signals.length >= recordingLoops,
    );
  }

  /** Writes one revision per second, so that each has its own segment. */
  async record(...revisions: string[]): Promise<void> {
    for (const changes of revisions) {
      this.cluster.write(changes);
      await this.pass(1);
    }
  }

  /** Causes a snapshot. */
  changeUsers(): Promise<void> {
    this.cluster.authRevision++;
    return this.pass(1);
  }

  /** @throws the error with which the backup has ended. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await this.pass(0.5);
    const error = await this.#result;
    if (error) throw error;
  }

  async periods(): Promise<readonly Period[]> {
    return (await openArchive(this.destination)).manifest.periods;
  }

  /** For each period, the revisions of its snapshots, its end and its hold: "2,4..5 held 5". */
  async outline(): Promise<string> {
    const describe = ({ snapshots, end, heldRevision }: Period): string =>
      `${snapshots.map((one) => one.revision)}..${end.revision}${heldRevision ? ` held ${heldRevision}` : ""}`;
    return (await this.periods()).map(describe).join(" | ");
  }

  async verify(archive?: Archive): Promise<Verified> {
    return verifyBackup(archive ?? (await openArchive(this.destination)), quiet);
  }

  /**
   * Also checks the checksum, and that the file has the rows of `expected` up to the restored
   * revision.
   */
  async restore(target: RestoreTarget = {}, expected = this.cluster, archive?: Archive) {
    const opened = archive ?? (await openArchive(this.destination));
    const file = await openScratchFile(scratchDirectory);
    try {
      const warnings: string[] = [];
      const onWarning = (message: string): void => void warnings.push(message);
      const restored = await restoreBackup(opened, target, { ...quiet, file, onWarning });
      const snapshot = new SnapshotFile(file.fd);
      await snapshot.check(() => {});
      const database = new EtcdDatabase(snapshot);
      const rows = Array.from(database.rows("key"), ({ key, value }): Row => [key, value]);
      assert.deepEqual(textOf(rows), textOf(expected.buckets(restored.revision).key ?? []));
      const leases = Array.from(database.rows("lease"), ({ value }) => `${value[1]}:${value[3]}`);
      return {
        ...restored,
        ...database.meta,
        leases: leases.join(" "),
        warnings: warnings.join("\n"),
      };
    } finally {
      await file.close();
    }
  }
}
