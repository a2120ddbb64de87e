// Chooses where to sync: on the event loop if the disk is fast, on libuv's pool if it is slow.
// On busy processors a thread that has synced waits for its next time slice, so a fast disk has
// slow syncs too. The pool would add two changes of threads to each. Fast syncs in between tell
// such a disk from a slow one.

/** `auto` measures; the others are fixed. */
export type SyncChoice = "auto" | "inline" | "pooled";

/** A sync below this shows that the disk is fast. */
const fastMs = 0.7;
/** Syncs move to the pool if their average exceeds this and none of the recent ones was fast. */
const slowMs = 1.5;
const recentSyncs = 32;
/** Above this average, syncs move to the pool even if some were fast. */
const blockingMs = 5;
/** While the pool syncs, one in this many is done inline as a probe. */
const probeEvery = 256;
/** Syncs move back after this many fast probes in a row. */
const fastProbesMin = 2;
/** Weight of the newest inline sync in the average: roughly the last sixteen count. */
const weight = 1 / 16;
/** Longer durations count as this, since one stall says little about the next sync. */
const stallMs = 20;

export class SyncMode {
  readonly #forced: boolean;
  #inline: boolean;
  #meanMs = 0;
  #syncsSinceLastFastSync = recentSyncs;
  #pooledSyncCount = 0;
  #fastProbes = 0;

  constructor(choice: SyncChoice) {
    this.#forced = choice !== "auto";
    this.#inline = choice !== "pooled";
  }

  /** Where to do the next sync; call it once for each. */
  next(): "inline" | "pooled" {
    if (this.#inline) return "inline";
    if (this.#forced) return "pooled";
    this.#pooledSyncCount++;
    return this.#pooledSyncCount % probeEvery === 0 ? "inline" : "pooled";
  }

  /** Records the duration of an inline sync. */
  measured(tookMs: number): void {
    if (this.#forced) return;
    this.#syncsSinceLastFastSync = tookMs < fastMs ? 0 : this.#syncsSinceLastFastSync + 1;
    if (this.#inline) this.#onSync(tookMs);
    else this.#onProbe(tookMs);
  }

  #onSync(tookMs: number): void {
    this.#meanMs += (Math.min(tookMs, stallMs) - this.#meanMs) * weight;
    const wasRecentlyFast = this.#syncsSinceLastFastSync < recentSyncs;
    this.#inline = this.#meanMs <= (wasRecentlyFast ? blockingMs : slowMs);
  }

  #onProbe(tookMs: number): void {
    this.#fastProbes = tookMs < fastMs ? this.#fastProbes + 1 : 0;
    if (this.#fastProbes < fastProbesMin) return;
    this.#fastProbes = 0;
    this.#meanMs = tookMs;
    this.#inline = true;
  }
}
