// A hash table with one record per key. Records are in pages of plain numbers: for the garbage
// collector, a million of them are a thousand objects, and a look-up allocates nothing.
//
//   record, 48 bytes: | main f64 | created f64 | version f64 | sub | hash | next | address | length | history |
//
// A deleted key has a negative version. The last six fields have 32 bits each. `next` is the next
// record of the same bucket, or the next free record of the page. A page is released with its last
// key. Buckets are split a few at a time (linear hashing; Litwin, 1980), so no put ever waits while
// a table is copied:
//
//   buckets   0 ... split ... size | ... size + split
//             <-- split --><- not yet ->|<- other halves ->
import { unreachable } from "../../../base/assert.ts";
import { type ByteSpan, sliceToLatin1 } from "../../../base/bytes.ts";
import type { RowHead } from "../../../protocol/proto/row.ts";
import { KeyBytes, storedKeyBytes } from "./keyBytes.ts";
import { type HashSeed, keyHash } from "./keyHash.ts";
import { SeenHashes } from "./seenHashes.ts";

/** A slot is the number of a record, from 1; 0 means no key. */
export const noKey = 0;

const pageBits = 10;
const pageMask = (1 << pageBits) - 1;
const doubles = 6;
const words = 2 * doubles;
const recordBytes = 8 * doubles;
/**
 * Offsets in a record, in doubles. An object with these names would share its hidden class with row
 * heads, which makes V8 14 deoptimize its readers repeatedly.
 */
const mainOffset = 0;
const createdOffset = 1;
const versionOffset = 2;
/** Offsets in a record, in 32-bit words. */
const Word = { sub: 6, hash: 7, next: 8, address: 9, length: 10, history: 11 } as const;
const headPageBits = 13;
const headPageMask = (1 << headPageBits) - 1;
/** `reserve` creates at most this many buckets (128 MiB), since they may not be needed. */
const reservedMax = 2 ** 25;
/** This is a power of two, so that no group crosses the end of a round of splits. */
const bucketsPerSplit = 64;
/** Records that are fetched per bucket before a split. Few buckets have more. */
const fetchedChainLength = 4;
/** Marks a free record. */
const freeLength = -1;
const noDoubles = new Float64Array(0);
const noWords = new Int32Array(0);

type WritableHead = { -readonly [Field in keyof RowHead]: number };

interface PageUse {
  readonly number: number;
  keyCount: number;
  firstFreeSlot: number;
}

export class KeyTable {
  readonly #seed: HashSeed;
  readonly #bytes = new KeyBytes();

  readonly #pageUses: PageUse[] = [];
  /** The pages with a free record, and the numbers of released pages. */
  readonly #openPages: PageUse[] = [];
  readonly #releasedPages: number[] = [];
  readonly #float64Pages: Float64Array[] = [];
  readonly #int32Pages: Int32Array[] = [];

  /** First record of each bucket. */
  readonly #bucketHeads: Int32Array[] = [];
  /**
   * The number of buckets when this round of splits began (a power of two), and how many of them
   * have been split.
   */
  #bucketsAtRoundStart = 1;
  #splitBucketCount = 0;
  #size = 0;

  /** Length of the common prefix found by the last `compare`. */
  commonPrefixLength = 0;
  /** Scratch space of `findOrAddAll`: the hash of each key, and a record of its bucket. */
  #hashes = noWords;
  #prefetchedRecords = noWords;
  readonly #fetchedSlots = new Int32Array(bucketsPerSplit);
  /** The reserved pages of `#bucketHeads` as one array, which spares a cache miss. */
  #reservedBucketHeads = noWords;
  /** The bitmap exists only between `reserve` and `filled`. */
  #seenHashes: SeenHashes | undefined;

  constructor(seed: HashSeed) {
    this.#seed = seed;
  }

  get size(): number {
    return this.#size;
  }

  /** A number that is greater than all slots in use. */
  get slotEnd(): number {
    return this.#int32Pages.length << pageBits;
  }

  get keyBytes(): Readonly<Pick<KeyBytes, "allocatedBytes" | "usedBytes">> {
    return this.#bytes;
  }

  /** The size of the allocated records that have no key. */
  get freeRecordBytes(): number {
    return recordBytes * (this.slotEnd - (this.#releasedPages.length << pageBits) - this.#size);
  }

  storedKeyBytes(slot: number): number {
    return storedKeyBytes(this.#word(slot, Word.length));
  }

  /**
   * Prepares an empty table for this many keys, so that records do not move as it grows. Until
   * `filled`, only `findOrAddAll` may add keys.
   */
  reserve(keys: number): void {
    while (this.#bucketsAtRoundStart < Math.min(keys, reservedMax)) this.#bucketsAtRoundStart *= 2;
    this.#seenHashes = new SeenHashes(this.#bucketsAtRoundStart);
    this.#reservedBucketHeads = new Int32Array(this.#bucketsAtRoundStart & ~headPageMask);
    for (let at = 0; at < this.#reservedBucketHeads.length; at += headPageMask + 1) {
      this.#bucketHeads.push(this.#reservedBucketHeads.subarray(at, at + headPageMask + 1));
    }
  }

  filled(): void {
    this.#seenHashes = undefined;
  }

  /** All slots in use, unordered. */
  slots(): Uint32Array {
    const slots = new Uint32Array(this.#size);
    let count = 0;
    for (let slot = 1; count < slots.length; slot++) {
      const length = this.#int32Pages[slot >>> pageBits]?.[words * (slot & pageMask) + Word.length];
      if (length === undefined || length === freeLength) continue;
      slots[count] = slot;
      count++;
    }
    return slots;
  }

  /** @returns the slot of a key, or `noKey`. */
  find(key: ByteSpan): number {
    return this.#find(key, keyHash(this.#seed, key.bytes, key.from, key.to));
  }

  /** @returns the slot of a key. If it is new, its revisions, version and history are 0. */
  findOrAdd(key: ByteSpan): number {
    const hash = keyHash(this.#seed, key.bytes, key.from, key.to);
    const found = this.#find(key, hash);
    return found === noKey ? this.#add(key, hash) : found;
  }

  /**
   * Writes the slot of each key to `slots`, and adds the keys that are missing.
   * @param offsets key i is bytes [offsets[i], offsets[i + 1]).
   */
  findOrAddAll(bytes: Uint8Array, offsets: Int32Array, slots: Int32Array): void {
    const count = offsets.length - 1;
    if (this.#hashes.length < count) {
      this.#hashes = new Int32Array(count);
      this.#prefetchedRecords = new Int32Array(count);
    }
    const hashes = this.#hashes;
    for (let i = 0; i < count; i++) {
      hashes[i] = keyHash(this.#seed, bytes, offsets[i] ?? 0, offsets[i + 1] ?? 0);
    }

    // Until its look-up, a key's place in `slots` says whether the table may have it.
    if (this.#seenHashes === undefined) slots.fill(1);
    else this.#seenHashes.addAll(hashes, count, slots);
    this.#fetch(count, slots);

    for (let i = 0; i < count; i++) {
      const key = { bytes, from: offsets[i] ?? 0, to: offsets[i + 1] ?? 0 };
      const hash = hashes[i] ?? 0;
      const found = slots[i] === 0 ? noKey : this.#find(key, hash);
      slots[i] = found === noKey ? this.#add(key, hash) : found;
    }
  }

  /**
   * In a large table, each bucket and each record is a cache miss. These loops only fetch them: the
   * processor overlaps the misses of a short loop, but not those of whole look-ups.
   */
  #fetch(count: number, wasSeen: Int32Array): void {
    const hashes = this.#hashes;
    const fetched = this.#prefetchedRecords;
    for (let i = 0; i < count; i++) fetched[i] = this.#headOf(this.#bucketOf(hashes[i] ?? 0));
    for (let i = 0; i < count; i++) {
      if (wasSeen[i] !== 0) fetched[i] = this.#word(fetched[i] ?? noKey, Word.next);
    }
  }

  #find(key: ByteSpan, hash: number): number {
    let slot = this.#headOf(this.#bucketOf(hash));
    while (slot !== noKey) {
      const page = this.#int32Pages[slot >>> pageBits] ?? noWords;
      const at = words * (slot & pageMask);
      if (page[at + Word.hash] === hash && this.compare(slot, key, 0) === 0) return slot;
      slot = page[at + Word.next] ?? noKey;
    }
    return noKey;
  }

  #add(key: ByteSpan, hash: number): number {
    const slot = this.#takeSlot();
    const page = this.#int32Pages[slot >>> pageBits] ?? noWords;
    const at = words * (slot & pageMask);
    page[at + Word.hash] = hash;
    page[at + Word.address] = this.#bytes.add(key, slot);
    page[at + Word.length] = key.to - key.from;

    this.#size++;
    if (this.#size > this.#bucketsAtRoundStart + this.#splitBucketCount) this.#splitGroup();
    const bucket = this.#bucketOf(hash);
    page[at + Word.next] = this.#headOf(bucket);
    this.#setHead(bucket, slot);
    return slot;
  }

  remove(slot: number): void {
    const bucket = this.#bucketOf(this.#word(slot, Word.hash));
    const next = this.#word(slot, Word.next);
    let before = this.#headOf(bucket);
    if (before === slot) {
      this.#setHead(bucket, next);
    } else {
      while (this.#word(before, Word.next) !== slot) before = this.#word(before, Word.next);
      this.#setWord(before, Word.next, next);
    }

    this.#bytes.free(this.#word(slot, Word.address), this.#word(slot, Word.length));
    this.#freeSlot(slot);
    this.#size--;
  }

  /** Releases some memory of removed keys. Returns false if there was none. */
  shrink(): boolean {
    return this.#bytes.emptyNext((slot) => {
      this.#setWord(slot, Word.address, this.#bytes.add(this.span(slot), slot));
      return this.#word(slot, Word.length);
    });
  }

  main(slot: number): number {
    return this.#double(slot, mainOffset);
  }

  sub(slot: number): number {
    return this.#word(slot, Word.sub) >>> 0;
  }

  /** The create revision of the last generation, even if the key is deleted. */
  created(slot: number): number {
    return this.#double(slot, createdOffset);
  }

  /** Returns 0 for a deleted key. */
  version(slot: number): number {
    return Math.max(0, this.#double(slot, versionOffset));
  }

  /** The version of the last put, even if the key is deleted. */
  lastVersion(slot: number): number {
    return Math.abs(this.#double(slot, versionOffset));
  }

  endGeneration(slot: number): void {
    this.setVersion(slot, -this.lastVersion(slot));
  }

  /** A value that the caller stores with a slot; initially 0. */
  history(slot: number): number {
    return this.#word(slot, Word.history);
  }

  setHistory(slot: number, history: number): void {
    this.#setWord(slot, Word.history, history);
  }

  setChange(slot: number, main: number, sub: number): void {
    this.#setDouble(slot, mainOffset, main);
    this.#setWord(slot, Word.sub, sub);
  }

  setGeneration(slot: number, created: number, version: number): void {
    this.#setDouble(slot, createdOffset, created);
    this.#setDouble(slot, versionOffset, version);
  }

  setVersion(slot: number, version: number): void {
    this.#setDouble(slot, versionOffset, version);
  }

  /** Records a put, which starts a generation unless the key exists, and describes it in `head`. */
  recordPut(slot: number, main: number, sub: number, head: WritableHead): void {
    const page = this.#float64Pages[slot >>> pageBits] ?? noDoubles;
    const at = doubles * (slot & pageMask);
    head.main = main;
    head.version = Math.max(0, page[at + versionOffset] ?? 0) + 1;
    head.created = head.version === 1 ? main : (page[at + createdOffset] ?? 0);
    page[at + mainOffset] = main;
    page[at + versionOffset] = head.version;
    page[at + createdOffset] = head.created;
    this.#setWord(slot, Word.sub, sub);
  }

  /** The key as latin1. */
  text(slot: number): string {
    const { bytes, from, to } = this.span(slot);
    return sliceToLatin1(bytes, from, to);
  }

  /** Position of the key's bytes, which never change. */
  span(slot: number): ByteSpan {
    return this.#bytes.span(this.#word(slot, Word.address), this.#word(slot, Word.length));
  }

  /**
   * Compares the key of a slot with another one: negative, 0 or positive.
   *
   * @param known length of a prefix that both are known to share.
   */
  compare(slot: number, key: ByteSpan, known: number): number {
    const page = this.#int32Pages[slot >>> pageBits] ?? noWords;
    const at = words * (slot & pageMask);
    const address = page[at + Word.address] ?? 0;
    const order = this.#bytes.compare(address, page[at + Word.length] ?? 0, key, known);
    this.commonPrefixLength = this.#bytes.commonPrefixLength;
    return order;
  }

  /**
   * Loads a byte of each key into the processor's cache; see `#fetch`.
   * @param slots is overwritten.
   */
  fetchKeys(slots: Int32Array, count: number, offset: number): void {
    for (let i = 0; i < count; i++) slots[i] = this.#word(slots[i] ?? noKey, Word.address);
    for (let i = 0; i < count; i++) slots[i] = this.#bytes.byteAt(slots[i] ?? 0, offset);
  }

  /** Whether the key of a slot sorts before that of another. */
  precedes(slot: number, other: number): boolean {
    return this.compare(slot, this.span(other), 0) < 0;
  }

  #takeSlot(): number {
    const use = this.#openPages[this.#openPages.length - 1] ?? this.#addPage();
    const slot = use.firstFreeSlot;
    const page = this.#int32Pages[use.number] ?? noWords;
    const at = words * (slot & pageMask);
    use.firstFreeSlot = page[at + Word.next] ?? noKey;
    use.keyCount++;
    if (use.firstFreeSlot === noKey) this.#openPages.pop();

    for (let word = 0; word < words; word++) page[at + word] = 0;
    return slot;
  }

  #freeSlot(slot: number): void {
    const use = this.#pageUses[slot >>> pageBits] ?? unreachable("a key has a page");
    if (use.firstFreeSlot === noKey) this.#openPages.push(use);
    this.#setWord(slot, Word.next, use.firstFreeSlot);
    this.#setWord(slot, Word.length, freeLength);
    use.firstFreeSlot = slot;
    use.keyCount--;

    // The first page stays, because look-ups read the record of `noKey`.
    if (use.keyCount > 0 || use.number === 0) return;
    this.#openPages.splice(this.#openPages.lastIndexOf(use), 1);
    this.#float64Pages[use.number] = noDoubles;
    this.#int32Pages[use.number] = noWords;
    this.#releasedPages.push(use.number);
  }

  #addPage(): PageUse {
    const number = this.#releasedPages.pop() ?? this.#int32Pages.length;
    const page = new Int32Array(words << pageBits);
    this.#float64Pages[number] = new Float64Array(page.buffer);
    this.#int32Pages[number] = page;

    const use = { number, keyCount: 0, firstFreeSlot: noKey };
    const firstSlot = Math.max(1, number << pageBits);
    const lastSlot = (number << pageBits) + pageMask;
    for (let slot = lastSlot; slot >= firstSlot; slot--) {
      page[words * (slot & pageMask) + Word.next] = use.firstFreeSlot;
      page[words * (slot & pageMask) + Word.length] = freeLength;
      use.firstFreeSlot = slot;
    }

    this.#pageUses[number] = use;
    this.#openPages.push(use);
    return use;
  }

  #bucketOf(hash: number): number {
    const bucket = hash & (this.#bucketsAtRoundStart - 1);
    return bucket < this.#splitBucketCount ? hash & (2 * this.#bucketsAtRoundStart - 1) : bucket;
  }

  #headOf(bucket: number): number {
    if (bucket < this.#reservedBucketHeads.length) {
      return this.#reservedBucketHeads[bucket] ?? noKey;
    }
    return this.#bucketHeads[bucket >>> headPageBits]?.[bucket & headPageMask] ?? noKey;
  }

  #setHead(bucket: number, slot: number): void {
    if (bucket < this.#reservedBucketHeads.length) {
      this.#reservedBucketHeads[bucket] = slot;
      return;
    }

    const number = bucket >>> headPageBits;
    let page = this.#bucketHeads[number];
    if (page === undefined) {
      page = new Int32Array(headPageMask + 1);
      this.#bucketHeads[number] = page;
    }
    page[bucket & headPageMask] = slot;
  }

  /** Splits several buckets, so that their records can be fetched together; see `#fetch`. */
  #splitGroup(): void {
    const count = Math.min(bucketsPerSplit, this.#bucketsAtRoundStart);
    const slots = this.#fetchedSlots;
    for (let i = 0; i < count; i++) slots[i] = this.#headOf(this.#splitBucketCount + i);
    for (let depth = 0; depth < fetchedChainLength; depth++) {
      for (let i = 0; i < count; i++) slots[i] = this.#word(slots[i] ?? noKey, Word.next);
    }
    for (let i = 0; i < count; i++) this.#splitNext();
  }

  /** Distributes the records of one bucket over that and a new one. */
  #splitNext(): void {
    let low = noKey;
    let high = noKey;
    for (let slot = this.#headOf(this.#splitBucketCount); slot !== noKey;) {
      const page = this.#int32Pages[slot >>> pageBits] ?? noWords;
      const at = words * (slot & pageMask);
      const next = page[at + Word.next] ?? noKey;
      const moves = ((page[at + Word.hash] ?? 0) & this.#bucketsAtRoundStart) !== 0;
      page[at + Word.next] = moves ? high : low;
      if (moves) high = slot;
      else low = slot;
      slot = next;
    }

    this.#setHead(this.#splitBucketCount, low);
    this.#setHead(this.#splitBucketCount + this.#bucketsAtRoundStart, high);
    this.#splitBucketCount++;
    if (this.#splitBucketCount < this.#bucketsAtRoundStart) return;
    this.#bucketsAtRoundStart *= 2;
    this.#splitBucketCount = 0;
  }

  #word(slot: number, word: number): number {
    return this.#int32Pages[slot >>> pageBits]?.[words * (slot & pageMask) + word] ?? 0;
  }

  #setWord(slot: number, word: number, value: number): void {
    const page = this.#int32Pages[slot >>> pageBits] ?? noWords;
    page[words * (slot & pageMask) + word] = value;
  }

  #double(slot: number, double: number): number {
    return this.#float64Pages[slot >>> pageBits]?.[doubles * (slot & pageMask) + double] ?? 0;
  }

  #setDouble(slot: number, double: number, value: number): void {
    const page = this.#float64Pages[slot >>> pageBits] ?? noDoubles;
    page[doubles * (slot & pageMask) + double] = value;
  }
}
