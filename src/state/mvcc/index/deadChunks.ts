// Finds the next chunk of sorted keys in which a key may exist at a revision. A queue leaves long
// runs of chunks that have only deleted keys, so the result is cached for groups of such chunks.

export interface ChunkState {
  readonly count: number;
  /** Number of deleted keys, which only have history. */
  readonly dead: number;
  /** None of the deleted keys was deleted after this main revision. */
  readonly lastDeletion: number;
}

/** A revision after all others, at which exactly the living keys exist. */
export const latestRevision = Number.MAX_SAFE_INTEGER;
/** A revision before all others, at which no chunk is skipped. */
export const earliestRevision = -1;

/** The revision from which no key of a chunk exists; Infinity if it has a living key. */
export const deadSince = ({ count, dead, lastDeletion }: ChunkState): number =>
  dead === count ? lastDeletion : Number.POSITIVE_INFINITY;

export class DeadChunks {
  readonly #groupChunks: number;
  /** The highest `deadSince` of each group that is known to have no living key. */
  readonly #groups: (number | undefined)[] = [];

  constructor(groupChunks: number) {
    this.#groupChunks = groupChunks;
  }

  /** Call it when a key is created in a chunk without a living one. */
  onRevived(position: number): void {
    const group = Math.floor(position / this.#groupChunks);
    if (group < this.#groups.length) this.#groups[group] = undefined;
  }

  /** Call it when the chunks from a position on have changed or moved. */
  onMoved(position: number): void {
    const group = Math.floor(position / this.#groupChunks);
    if (group < this.#groups.length) this.#groups.length = group;
  }

  /**
   * Returns the first position from `from` to `last` whose chunk may have a key at a revision, or
   * a position after `last` if there is none.
   */
  skip(chunks: readonly ChunkState[], from: number, last: number, revision: number): number {
    let position = from;
    while (position <= last) {
      const chunk = chunks[position];
      if (chunk === undefined || deadSince(chunk) > revision) break;
      const isGroupDead =
        position % this.#groupChunks === 0 && this.#groupDeadSince(chunks, position) <= revision;
      position += isGroupDead ? this.#groupChunks : 1;
    }
    return position;
  }

  #groupDeadSince(chunks: readonly ChunkState[], start: number): number {
    const group = start / this.#groupChunks;
    const known = this.#groups[group];
    if (known !== undefined) return known;

    let revision = 0;
    for (const chunk of chunks.slice(start, start + this.#groupChunks)) {
      revision = Math.max(revision, deadSince(chunk));
      if (revision > latestRevision) return revision;
    }
    this.#groups[group] = revision;
    return revision;
  }
}
