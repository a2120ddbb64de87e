// The open streams of a connection, by ID.
//
// A Map alone would keep closed streams alive: V8 links each outgrown table of a Map to its
// successor, so once one is in the old generation, all later tables and their streams survive until
// a full collection. Only a stream that outlasts many later ones is therefore moved to a Map.

export const recentStreamsMax = 128;

/** A client's IDs are odd. */
const slotOf = (id: number): number => (id >>> 1) % recentStreamsMax;

export class OpenStreams<Stream extends { readonly id: number }> {
  /** It grows with the IDs, so a connection with few calls has few slots. */
  readonly #recent: (Stream | undefined)[] = [];
  readonly #older = new Map<number, Stream>();
  size = 0;

  get(id: number): Stream | undefined {
    const stream = this.#recent[slotOf(id)];
    return stream?.id === id ? stream : this.#older.get(id);
  }

  add(stream: Stream): void {
    const slot = slotOf(stream.id);
    const earlier = this.#recent[slot];
    if (earlier !== undefined) this.#older.set(earlier.id, earlier);
    this.#recent[slot] = stream;
    this.size++;
  }

  delete(id: number): void {
    const slot = slotOf(id);
    if (this.#recent[slot]?.id === id) {
      this.#recent[slot] = undefined;
      this.size--;
    } else if (this.#older.delete(id)) {
      this.size--;
    }
  }

  /** Iterates over a copy, with the oldest stream first. The copy is made at the first step. */
  *values(): Generator<Stream, void> {
    const recent = this.#recent.filter((stream) => stream !== undefined);
    yield* [...this.#older.values(), ...recent].sort((a, b) => a.id - b.id);
  }
}
