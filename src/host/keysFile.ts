// The file beside the store in which a member with many keys leaves its index for the next start.
import path from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import type { Log, OnProgress } from "../base/ports.ts";
import type { ThreadGate } from "../base/threadGate.ts";
import type { Member } from "../member/member.ts";
import { type TakenBlocks, takeBlockFile, writeBlockFile } from "../storage/blockFile.ts";

/** Fewer keys are read from the store in a moment. */
export const savedKeysMin = 100_000;
/** Time for the store to take the last changes; after it, nothing is saved. */
const flushMsMax = 1_000;
const flushEveryMs = 10;

export class KeysFile {
  readonly #file: string;
  readonly #log: Log;
  readonly #gate: ThreadGate;

  constructor(storeFolder: string, log: Log, gate: ThreadGate) {
    this.#file = path.join(storeFolder, "keys.cache");
    this.#log = log;
    this.#gate = gate;
  }

  /** Takes the file for a start, if there is one. */
  open(onProgress: OnProgress): TakenBlocks | undefined {
    return takeBlockFile(this.#file, onProgress);
  }

  /** Call it after the member has stopped. A failure only makes the next start slower. */
  async save(member: Member, isLeaving: () => boolean): Promise<void> {
    if (member.index.keyCount < savedKeysMin) return;
    for (let ms = 0; ms < flushMsMax && !isLeaving(); ms += flushEveryMs) {
      if (member.index.maySave) return this.#write(member.index);
      member.writeStore();
      await wait(flushEveryMs);
    }
  }

  #write(index: Member["index"]): void {
    this.#gate.enter();
    try {
      writeBlockFile(this.#file, (write) => index.save(write));
      this.#log.info("saved the index of keys", { keys: index.keyCount });
    } catch (error) {
      this.#log.warn("could not save the index of keys", { why: String(error) });
    } finally {
      this.#gate.leave();
    }
  }
}
