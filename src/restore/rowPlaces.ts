// Finds the latest row of each key in a file. A row costs its key and about 30 bytes outside the
// JavaScript heap. A Map would need several times as much, and holds at most 16 million keys.

interface RowPlace {
  readonly at: number;
  readonly bytes: number;
}

/** Each row has three fields: the end of its key, its offset, and its size (0 for a deletion). */
const fieldsPerRow = 3;

export class RowPlaces {
  #keys = new Uint8Array(1 << 16);
  #rows = new Float64Array(fieldsPerRow << 10);
  #count = 0;

  /** Rows must be added in the order of their revisions. A deletion has no `place`. */
  add(key: Uint8Array, place: RowPlace | undefined): void {
    const from = this.#keyEnd(this.#count - 1);
    const to = from + key.length;
    if (to > this.#keys.length) {
      const larger = new Uint8Array(Math.ceil(1.5 * to));
      larger.set(this.#keys);
      this.#keys = larger;
    }

    const slot = fieldsPerRow * this.#count;
    this.#count++;
    if (slot === this.#rows.length) {
      const larger = new Float64Array(2 * slot);
      larger.set(this.#rows);
      this.#rows = larger;
    }

    this.#keys.set(key, from);
    this.#rows.set([to, place?.at ?? 0, place?.bytes ?? 0], slot);
  }

  /** The last row of each key that was not deleted, sorted by key. Each iteration reads them. */
  latest<T>(read: (at: number, bytes: number) => T): Iterable<T> {
    const rows = this.#rows;
    const order = new Uint32Array(this.#count).map((_, row) => row);
    order.sort((a, b) => this.#compareKeys(a, b) || a - b);

    const kept = order.filter((row, index) => {
      const next = order[index + 1];
      const isLast = next === undefined || this.#compareKeys(row, next) !== 0;
      return isLast && rows[fieldsPerRow * row + 2] !== 0;
    });

    return {
      *[Symbol.iterator]() {
        for (const row of kept) {
          yield read(rows[fieldsPerRow * row + 1] ?? 0, rows[fieldsPerRow * row + 2] ?? 0);
        }
      },
    };
  }

  #keyEnd(row: number): number {
    return row < 0 ? 0 : (this.#rows[fieldsPerRow * row] ?? 0);
  }

  #compareKeys(a: number, b: number): number {
    const keys = this.#keys;
    const aEnd = this.#keyEnd(a);
    const bEnd = this.#keyEnd(b);
    let i = this.#keyEnd(a - 1);
    let j = this.#keyEnd(b - 1);

    for (; i < aEnd && j < bEnd; i++, j++) {
      const difference = (keys[i] ?? 0) - (keys[j] ?? 0);
      if (difference !== 0) return difference;
    }
    return aEnd - i - (bEnd - j);
  }
}
