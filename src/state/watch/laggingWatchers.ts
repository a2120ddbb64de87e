// The watchers of one stream that are behind, in the order in which they take turns. The list is
// linked through the watchers, so every operation takes constant time, also with 250,000 of them.

interface ListNode<Self> {
  /** The first revision that was not sent yet. */
  readonly next: number;
  predecessor: Self | undefined;
  successor: Self | undefined;
}

export class LaggingWatchers<Watcher extends ListNode<Watcher>> {
  /** The watcher whose turn it is. */
  first: Watcher | undefined = undefined;
  /** A later watcher has filled the stream out of turn, so only the first may be served next. */
  isFirstOverdue = false;
  size = 0;
  #last: Watcher | undefined = undefined;
  /**
   * The watcher that was first before new ones were put in front of it, and how many those were.
   */
  #overtaken: { readonly watcher: Watcher; times: number } | undefined = undefined;

  has(watcher: Watcher): boolean {
    return watcher === this.first || watcher.predecessor !== undefined;
  }

  /**
   * A watcher that is less far behind than the last one gets the next turn, since it probably needs
   * only one. To prevent starvation, no watcher is overtaken more often than the list is long.
   */
  add(watcher: Watcher): void {
    const { first } = this;
    const isNearer = watcher.next > (this.#last?.next ?? 0);
    const mayOvertake = (this.#overtaken?.times ?? 0) < this.size;
    if (first === undefined || !isNearer || !mayOvertake) {
      this.#link(this.#last, watcher, undefined);
      return;
    }

    this.#overtaken ??= { watcher: first, times: 0 };
    this.#overtaken.times++;
    this.#link(undefined, watcher, first);
  }

  /** The watcher must be in the list. */
  delete(watcher: Watcher): void {
    if (watcher === this.first) this.isFirstOverdue = false;
    if (watcher === this.#overtaken?.watcher) this.#overtaken = undefined;
    this.#join(watcher.predecessor, watcher.successor);
    watcher.predecessor = undefined;
    watcher.successor = undefined;
    this.size--;
  }

  moveToEnd(watcher: Watcher): void {
    this.delete(watcher);
    this.#link(this.#last, watcher, undefined);
  }

  #link(predecessor: Watcher | undefined, watcher: Watcher, successor: Watcher | undefined): void {
    this.#join(predecessor, watcher);
    this.#join(watcher, successor);
    this.size++;
  }

  #join(predecessor: Watcher | undefined, successor: Watcher | undefined): void {
    if (predecessor === undefined) this.first = successor;
    else predecessor.successor = successor;
    if (successor === undefined) this.#last = predecessor;
    else successor.predecessor = predecessor;
  }
}
