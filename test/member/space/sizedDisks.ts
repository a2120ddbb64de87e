// A cluster whose disks have a size. The rules for space count a KiB as a MiB, and an hour lasts
// 36 seconds.

import assert from "node:assert/strict";
import type { MemberId } from "../../../src/base/brand.ts";
import { features } from "../../../src/base/features.ts";
import { silentLog } from "../../../src/base/ports.ts";
import type { Member } from "../../../src/member/member.ts";
import type { DiskPort } from "../../../src/member/ports.ts";
import { settingRequest } from "../../../src/protocol/proto/configCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import type { EngineSize } from "../../../src/storage/engine.ts";
import type { MemoryBackend } from "../../../src/storage/memory/memoryBackend.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import { LocalCluster, type LocalOptions } from "../../support/localCluster.ts";
import { kindOf, propose, put, type Result } from "../support.ts";

export const kib = 1_024;
export const hourTicks = 360;

/** Its file shrinks only in a defragmentation. */
class FileEngine extends MemoryEngine {
  #fileBytes = 0;

  override size(): EngineSize {
    const { inUseBytes } = super.size();
    this.#fileBytes = Math.max(this.#fileBytes, inUseBytes);
    return { inUseBytes, allocatedBytes: this.#fileBytes };
  }

  override adopt(other: MemoryEngine): void {
    super.adopt(other);
    this.#fileBytes = 0;
  }
}

/** Members that are given the same object share it. */
export interface TestDisk {
  sizeBytes: number;
}

export const disksOf = (...sizesKib: readonly number[]): readonly TestDisk[] =>
  sizesKib.map((size) => ({ sizeBytes: size * kib }));

export class SizedCluster {
  readonly cluster: LocalCluster;
  readonly messages: { readonly text: string; readonly ms: number }[] = [];
  measurementCount = 0;
  readonly #disks: readonly TestDisk[];
  readonly #backends = new Map<MemberId, MemoryBackend>();

  constructor(disks: readonly TestDisk[], options: LocalOptions = {}) {
    const record = (text: string): void => {
      this.messages.push({ text, ms: this.cluster?.nowMs ?? 0 });
    };
    this.#disks = disks;
    this.cluster = new LocalCluster(disks.length, 1, {
      release: "0.18.0",
      log: { ...silentLog, info: record, warn: record },
      engineOf: (engineOptions) => new FileEngine(engineOptions),
      diskOf: (id, backend) => this.#createPort(id, backend),
      ...options,
      thresholds: { diskScale: { bytes: 1 / kib, time: 1 / 100 }, ...options.thresholds },
    });
    this.cluster.tick(40);
  }

  get leader(): Member {
    return this.cluster.leader();
  }

  get revision(): number {
    return this.leader.service.status().revision;
  }

  get compactedRevision(): number {
    return this.leader.internals.applier.store.compactedRevision;
  }

  /** The times at which a member has logged this text. */
  findTimes(text: string): readonly number[] {
    return this.messages.filter((message) => message.text === text).map(({ ms }) => ms);
  }

  freeBytes(id: MemberId): number {
    const disk = this.#diskOf(id);
    let bytes = disk.sizeBytes;
    for (const [other, backend] of this.#backends) {
      if (this.#diskOf(other) === disk) bytes -= backend.engine.size().allocatedBytes;
    }
    return Math.max(0, bytes);
  }

  /** @returns the kind of the outcome, or the message of the error. */
  finish(result: Result, ticks = 3): string {
    this.cluster.tick(ticks);
    return result.outcome?.kind === "rejected" ? result.outcome.error.message : kindOf(result);
  }

  /** Rewrites one key with 4 KiB. */
  write(member = this.leader): string {
    return this.finish(put(member, "key", Buffer.alloc(4 * kib)));
  }

  /** @returns how many writes succeeded before the first that failed. */
  writeUpTo(count: number): number {
    for (let done = 0; done < count; done++) {
      if (this.write() !== "put") return done;
    }
    return count;
  }

  set(name: string, text: string): void {
    this.leader.service.useFeature(features.settings, { onResult() {}, onRejected: assert.fail });
    this.cluster.tick(1);
    const body = settingRequest.encode(new Writer(), { name, text });
    const result = propose(this.leader, CommandKind.setting, body);
    this.cluster.tick(3);
    assert.ok(result.outcome && result.outcome.kind !== "rejected", `${name} is set`);
  }

  #diskOf(id: MemberId): TestDisk {
    return this.#disks[Number(id) - 1] ?? assert.fail(`no disk of member ${id}`);
  }

  #createPort(id: MemberId, backend: MemoryBackend): DiskPort {
    this.#backends.set(id, backend);
    return {
      id: this.#disks.indexOf(this.#diskOf(id)),
      measure: (done) => {
        this.measurementCount++;
        done({ storeBytes: this.freeBytes(id), logBytes: this.freeBytes(id) });
      },
    };
  }
}
