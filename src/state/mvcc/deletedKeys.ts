// The keys of one long deletion, in ascending order. At first the deletion only knows how many keys
// it deletes in each chunk of sorted keys. It lists and marks the keys of a chunk when a reader
// needs them, so deleting millions of keys only costs a visit to a few thousand chunks.

/** Slots by their position. */
export interface SlotList {
  readonly length: number;
  at(position: number): number;
}

export interface DeletedChunk {
  readonly slots: Uint32Array;
  readonly count: number;
  /**
   * The deletion that has yet to mark the keys of this chunk. Until it has, only keys that were
   * already deleted may leave the chunk.
   */
  pendingDeletion: DeletedKeys | undefined;
  /** Position of the first of those keys in that deletion. */
  offsetInDeletion: number;
}

export interface Marks {
  /** Whether a key exists, apart from deletions that have not marked it. */
  existsUnlessMarked(slot: number): boolean;
  mark(slots: Uint32Array, position: number): void;
}

export class DeletedKeys implements SlotList {
  /** An element is 0 until its key is listed. */
  readonly #slots: Uint32Array;
  readonly #marks: Marks;
  readonly #chunks: DeletedChunk[] = [];
  /** Position of the first key of each chunk. */
  readonly #chunkOffsets: number[] = [];
  /** The chunks before this one are marked. */
  #nextChunkToMark = 0;

  constructor(length: number, marks: Marks) {
    this.#slots = new Uint32Array(length);
    this.#marks = marks;
  }

  get length(): number {
    return this.#slots.length;
  }

  get isMarked(): boolean {
    return this.#nextChunkToMark === this.#chunks.length;
  }

  at(position: number): number {
    if (this.#slots[position] === 0) this.#markAt(position);
    return this.#slots[position] ?? 0;
  }

  /** Lists and marks keys at once. */
  set(slots: Uint32Array, position: number): void {
    this.#slots.set(slots, position);
    this.#marks.mark(slots, position);
  }

  /** Adds all living keys of a chunk, from this position on. */
  add(chunk: DeletedChunk, position: number): void {
    chunk.pendingDeletion = this;
    chunk.offsetInDeletion = position;
    this.#chunks.push(chunk);
    this.#chunkOffsets.push(position);
  }

  markNext(chunksMax: number): void {
    for (let left = chunksMax; left > 0 && !this.isMarked; left--) {
      const chunk = this.#chunks[this.#nextChunkToMark];
      this.#nextChunkToMark++;
      if (chunk?.pendingDeletion === this) this.mark(chunk);
    }
  }

  mark(chunk: DeletedChunk): void {
    chunk.pendingDeletion = undefined;
    const { slots, count, offsetInDeletion } = chunk;
    let to = offsetInDeletion;
    for (let i = 0; i < count; i++) {
      const slot = slots[i] ?? 0;
      if (!this.#marks.existsUnlessMarked(slot)) continue;
      this.#slots[to] = slot;
      to++;
    }
    this.#marks.mark(this.#slots.subarray(offsetInDeletion, to), offsetInDeletion);
  }

  #markAt(position: number): void {
    let low = this.#nextChunkToMark;
    let high = this.#chunks.length;
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      if ((this.#chunkOffsets[middle] ?? 0) <= position) low = middle;
      else high = middle;
    }

    const chunk = this.#chunks[low];
    if (chunk?.pendingDeletion === this) this.mark(chunk);
  }
}
