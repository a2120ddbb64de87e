// Changes a backup. Each change creates the manifest with the next number, which only one process
// can do, so several processes on one destination cannot overwrite each other's work.
import { randomUUID } from "node:crypto";
import { unreachable } from "../base/assert.ts";
import {
  type Archive,
  manifestNumbers,
  readManifest,
  readObject,
  withLastPeriod,
} from "./archive.ts";
import { type Destination, DestinationError } from "./destination/destination.ts";
import {
  BackupFileError,
  encodeFile,
  type Manifest,
  manifestName,
  type Period,
  segmentName,
} from "./format.ts";
import { encodeSegment, type Segment } from "./segment.ts";

/** Older manifests replace a damaged one. */
const manifestsKept = 3;

/** Another process has written to the destination. */
export class Superseded extends Error {
  override readonly name = "Superseded";
}

/** A file that exists but cannot be read was not written by this process. */
function asSuperseded(error: unknown): never {
  throw error instanceof BackupFileError ? new Superseded() : error;
}

/** Calls must not overlap. After a `DestinationError`, a call may be repeated. */
export class ArchiveWriter {
  readonly destination: Destination;
  #manifest: Manifest;
  #number: number;
  /** Set if files were removed by someone else. The owner resets it. */
  hasLostFiles = false;

  /** @param archive undefined for an empty destination. */
  constructor(destination: Destination, archive: Archive | undefined) {
    this.destination = destination;
    const previous = archive?.manifest ?? { backupId: randomUUID(), periods: [] };
    this.#manifest = { ...previous, writerId: randomUUID() };
    this.#number = archive?.manifestNumber ?? 0;
  }

  get manifest(): Manifest {
    return this.#manifest;
  }

  /** The period that is being recorded. */
  get period(): Period {
    return this.#manifest.periods.at(-1) ?? unreachable("no period was started");
  }

  /** @throws {Superseded | DestinationError} */
  async addSegment(content: Omit<Segment, "backupId" | "period">): Promise<void> {
    const { destination, period } = this;
    const { backupId } = this.#manifest;
    const name = segmentName(period.number, content.end.segment);
    const chunks = await encodeSegment({ backupId, period: period.number, ...content });
    const isStored =
      (await destination.create(name, chunks)) ||
      Buffer.concat(chunks).equals(await readObject(destination, name).catch(asSuperseded));
    if (!isStored) throw new Superseded();
    this.#manifest = withLastPeriod(this.#manifest, { ...period, end: content.end });
  }

  /** Like `commit`, but a full destination gets space for the manifest by losing its oldest one. */
  async commitRetention(periods: readonly Period[]): Promise<void> {
    const { destination } = this;
    try {
      await this.commit(periods);
    } catch (error) {
      if (!(error instanceof DestinationError) || periods === this.#manifest.periods) throw error;
      const spare = (await manifestNumbers(destination)).slice(manifestsKept - 1);
      for (const old of spare) await destination.remove(manifestName(old));
      await this.commit(periods);
    }
  }

  /** @throws {Superseded | DestinationError} */
  async commit(periods: readonly Period[]): Promise<void> {
    const { destination } = this;
    const manifest = { ...this.#manifest, periods };
    const previous = this.#number;
    let number = previous + 1;
    while (!(await destination.create(manifestName(number), encodeFile(manifest)))) {
      // An earlier attempt of this process may have succeeded without a response.
      const existing = await readManifest(destination, number).catch(asSuperseded);
      if (existing.writerId !== manifest.writerId) throw new Superseded();
      number++;
    }
    // After a long pause, the number may be free only because its manifest was removed as old.
    const numbers = await manifestNumbers(destination);
    if (numbers[0] !== number) throw new Superseded();
    if (previous > 0 && !numbers.includes(previous)) this.hasLostFiles = true;
    for (const old of numbers.slice(manifestsKept)) await destination.remove(manifestName(old));
    this.#manifest = manifest;
    this.#number = number;
  }
}
