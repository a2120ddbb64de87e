// Decides which parts of a segment are filled with zeros before the log appends to them.
//
// The first write to a block changes the file's metadata, which its sync must write too. Zeros
// avoid that, but double the written bytes, so they are worthwhile only while syncs are small.

/** From about this size, zeros delay a single writer as much as the journal of ext4 does. */
const defaultLargeSyncBytes = 128 << 10;
/** Concurrent writers share the delay of the metadata, so their threshold is this much lower. */
const concurrentDivisor = 4;
/** After an append during a sync, writers count as concurrent for this many syncs. */
const concurrentSyncs = 256;
/** Roughly this many syncs count in the average size. */
const recentSyncs = 16;

export class FillPolicy {
  readonly #largeSyncBytes: number;
  #meanSyncBytes = 0;
  #unsyncedBytes = 0;
  #concurrentSyncsLeft = 0;
  /** The part of the active segment that has no zeros. */
  #unfilledFrom = 0;
  #unfilledTo = 0;

  /** @param largeSyncBytes a multiple of the sector size; also the length of one write of zeros. */
  constructor(largeSyncBytes: number = defaultLargeSyncBytes) {
    this.#largeSyncBytes = largeSyncBytes;
  }

  get needsZeros(): boolean {
    const divisor = this.#concurrentSyncsLeft > 0 ? concurrentDivisor : 1;
    return this.#meanSyncBytes < this.#largeSyncBytes / divisor;
  }

  onNewSegment(file: { readonly bytes: number; readonly isUnfilled?: boolean }): void {
    this.#unfilledFrom = 0;
    this.#unfilledTo = file.isUnfilled ? file.bytes : 0;
  }

  /**
   * @returns the number of zeros to write after this append, in a segment that was prepared for
   *   large syncs.
   */
  onAppend(offset: number, bytes: number, isDuringSync: boolean): number {
    if (isDuringSync) this.#concurrentSyncsLeft = concurrentSyncs;
    this.#unsyncedBytes += bytes;

    const end = offset + bytes;
    if (end >= this.#unfilledTo || end <= this.#unfilledFrom || !this.needsZeros) return 0;
    this.#unfilledFrom = Math.min(this.#unfilledTo, end + this.#largeSyncBytes);
    return this.#unfilledFrom - end;
  }

  onSync(): void {
    if (this.#unsyncedBytes === 0) return;
    this.#meanSyncBytes += (this.#unsyncedBytes - this.#meanSyncBytes) / recentSyncs;
    if (this.#concurrentSyncsLeft > 0) this.#concurrentSyncsLeft--;
    this.#unsyncedBytes = 0;
  }
}
