// A first-in-first-out queue that does not move its elements.

export class Fifo<T> {
  #items: (T | undefined)[] = [];
  #head = 0;
  length = 0;

  get first(): T | undefined {
    return this.#items[this.#head];
  }

  /** Removes the newest item. */
  pop(): T | undefined {
    if (this.length === 0) return undefined;
    this.length--;
    return this.#items.pop();
  }

  push(item: T): void {
    this.#items.push(item);
    this.length++;
  }

  shift(): T | undefined {
    if (this.length === 0) return undefined;
    this.length--;
    const item = this.#items[this.#head];
    this.#items[this.#head] = undefined;
    this.#head++;

    // Half of the array is unused: cutting it off now moves each element at most once.
    if (this.#head >= 64 && this.#head * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }

  visit(visitor: (item: T) => void): void {
    for (let at = this.#head; at < this.#items.length; at++) {
      const item = this.#items[at];
      if (item !== undefined) visitor(item);
    }
  }

  clear(): void {
    this.#items = [];
    this.#head = 0;
    this.length = 0;
  }
}
