// Measures the store against its quota (the setting storage-quota). Unlike in etcd, free pages count
// as free space.
import type { Clock, Log } from "../../base/ports.ts";
import type { QuotaSettings } from "../settings.ts";
import { sampleIntervalMs } from "./growth.ts";
import type { QuotaFacts } from "./writePolicy.ts";

/**
 * etcd's default quota. Without a quota, a warning is logged when the store reaches this size, and
 * each time it doubles.
 */
const sizeWarningBytes = 2 ** 31;

export interface QuotaParts {
  readonly clock: Clock;
  readonly log: Log;
  /** Size of the used pages of the store. */
  readonly storeBytes: () => number;
  /** Applied bytes that are not written to the store yet. */
  readonly unflushedBytes: () => number;
  /** See `QuotaFacts`. */
  readonly creditBytes: () => number;
}

export class Quota {
  readonly #settings: QuotaSettings;
  readonly #parts: QuotaParts;

  #storeBytes: number;
  #lastCheckMs: number;
  #sizeWarningBytes = sizeWarningBytes;

  constructor(settings: QuotaSettings, parts: QuotaParts) {
    this.#settings = settings;
    this.#parts = parts;
    this.#storeBytes = parts.storeBytes();
    this.#lastCheckMs = parts.clock.nowMs();
  }

  get limit(): QuotaFacts {
    return {
      name: "quota",
      bytes: this.#settings.bytes,
      usedBytes: this.#storeBytes + this.#parts.unflushedBytes(),
      creditBytes: this.#parts.creditBytes(),
      isManual: this.#settings.isManual === true,
    };
  }

  /** Call it when the store or the quota has changed. */
  measure(): void {
    if (Number.isFinite(this.#settings.bytes)) this.#storeBytes = this.#parts.storeBytes();
  }

  tick(): void {
    const { clock, log, storeBytes } = this.#parts;
    const nowMs = clock.nowMs();
    if (nowMs - this.#lastCheckMs < sampleIntervalMs) return;

    this.#lastCheckMs = nowMs;
    this.#storeBytes = storeBytes();
    const { bytes, usedBytes: used } = this.limit;
    if (Number.isFinite(bytes) || used < this.#sizeWarningBytes) return;

    while (this.#sizeWarningBytes <= used) this.#sizeWarningBytes *= 2;
    log.warn("the database is growing, and --quota-backend-bytes does not limit it", { used });
  }
}
