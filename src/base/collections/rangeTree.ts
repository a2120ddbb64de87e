// Finds the intervals that contain a key. Intervals of a single key are in a Map, the others in an
// AVL tree ordered by start, in which each node knows the largest end below it (CLRS, "Interval
// trees").

/** Keys in [from, to), as latin1; without `to`, all keys from `from` on. */
export interface Interval {
  readonly from: string;
  readonly to: string | undefined;
}

/** An interval of keys that includes both ends. */
export interface Keys {
  readonly first: string;
  readonly last: string;
}

interface Node<T> {
  readonly interval: Interval;
  readonly item: T;
  left: Node<T> | undefined;
  right: Node<T> | undefined;
  height: number;
  /** Largest end of this node and all below; undefined if one has no end. */
  end: string | undefined;
}

/** Holds at most one item per interval. Intervals are never empty: `from` < `to`. */
export class RangeTree<T> {
  readonly #points = new Map<string, T>();
  #root: Node<T> | undefined;
  #rangeCount = 0;

  /** Number of items, including those of single keys. */
  get size(): number {
    return this.#points.size + this.#rangeCount;
  }

  get(interval: Interval): T | undefined {
    if (isPoint(interval)) return this.#points.get(interval.from);

    let node = this.#root;
    while (node !== undefined) {
      const order = compare(interval, node.interval);
      if (order === 0) return node.item;
      node = order < 0 ? node.left : node.right;
    }
    return undefined;
  }

  /** Adds an item for an interval that has none yet. */
  add(interval: Interval, item: T): void {
    if (isPoint(interval)) {
      this.#points.set(interval.from, item);
    } else {
      this.#root = insertNode(this.#root, createLeaf(interval, item));
      this.#rangeCount++;
    }
  }

  /** Removes the item of an interval, which must have one. */
  delete(interval: Interval): void {
    if (isPoint(interval)) {
      this.#points.delete(interval.from);
    } else {
      this.#root = removeNode(this.#root, interval);
      this.#rangeCount--;
    }
  }

  /**
   * Visits the items whose interval contains `key`, in any order. `visit` must not change the tree.
   */
  visit(key: string, visit: (item: T) => void): void {
    const point = this.#points.get(key);
    if (point !== undefined) visit(point);
    visitNode(this.#root, { first: key, last: key }, visit);
  }

  /**
   * Visits the items whose interval may contain a key from `first` to `last`, in no order. Takes
   * one step for each item with a single key.
   */
  visitWithin(keys: Keys, visit: (item: T) => void): void {
    for (const [key, item] of this.#points) {
      if (key >= keys.first && key <= keys.last) visit(item);
    }
    visitNode(this.#root, keys, visit);
  }
}

const isPoint = ({ from, to }: Interval): boolean =>
  to !== undefined && to.length === from.length + 1 && to.endsWith("\0") && to.startsWith(from);

function visitNode<T>(top: Node<T> | undefined, keys: Keys, visit: (item: T) => void): void {
  const { first, last } = keys;
  let node = top;
  // Loop over right children and recurse only into left ones, which keeps the stack small.
  while (node !== undefined && (node.end === undefined || first < node.end)) {
    visitNode(node.left, keys, visit);
    const { from, to } = node.interval;
    if (last < from) return;
    if (to === undefined || first < to) visit(node.item);
    node = node.right;
  }
}

/** Orders by start, then by end; a missing end is the largest. */
function compare(a: Interval, b: Interval): number {
  if (a.from !== b.from) return a.from < b.from ? -1 : 1;
  if (a.to === b.to) return 0;
  if (a.to === undefined) return 1;
  return b.to === undefined || a.to < b.to ? -1 : 1;
}

function createLeaf<T>(interval: Interval, item: T): Node<T> {
  return { interval, item, left: undefined, right: undefined, height: 1, end: interval.to };
}

function insertNode<T>(node: Node<T> | undefined, leaf: Node<T>): Node<T> {
  if (node === undefined) return leaf;
  if (compare(leaf.interval, node.interval) < 0) node.left = insertNode(node.left, leaf);
  else node.right = insertNode(node.right, leaf);
  return rebalance(node);
}

function removeNode<T>(node: Node<T> | undefined, interval: Interval): Node<T> | undefined {
  if (node === undefined) return undefined;

  const order = compare(interval, node.interval);
  if (order < 0) {
    node.left = removeNode(node.left, interval);
  } else if (order > 0) {
    node.right = removeNode(node.right, interval);
  } else if (node.left === undefined) {
    return node.right;
  } else if (node.right === undefined) {
    return node.left;
  } else {
    const next = createLeaf(findFirst(node.right).interval, findFirst(node.right).item);
    next.left = node.left;
    next.right = removeNode(node.right, next.interval);
    return rebalance(next);
  }
  return rebalance(node);
}

function findFirst<T>(top: Node<T>): Node<T> {
  let node = top;
  while (node.left !== undefined) node = node.left;
  return node;
}

function rebalance<T>(node: Node<T>): Node<T> {
  const { left, right } = node;
  const lean = heightOf(left) - heightOf(right);
  if (lean > 1 && left !== undefined) {
    if (heightOf(left.left) < heightOf(left.right)) node.left = rotateLeft(left);
    return rotateRight(node);
  }
  if (lean < -1 && right !== undefined) {
    if (heightOf(right.right) < heightOf(right.left)) node.right = rotateRight(right);
    return rotateLeft(node);
  }
  return updateNode(node);
}

function rotateRight<T>(node: Node<T>): Node<T> {
  const top = node.left;
  if (top === undefined) return updateNode(node);
  node.left = top.right;
  top.right = updateNode(node);
  return updateNode(top);
}

function rotateLeft<T>(node: Node<T>): Node<T> {
  const top = node.right;
  if (top === undefined) return updateNode(node);
  node.right = top.left;
  top.left = updateNode(node);
  return updateNode(top);
}

function updateNode<T>(node: Node<T>): Node<T> {
  const { left, right } = node;
  node.height = 1 + Math.max(heightOf(left), heightOf(right));

  let end = node.interval.to;
  if (left !== undefined) end = laterEnd(end, left.end);
  if (right !== undefined) end = laterEnd(end, right.end);
  node.end = end;
  return node;
}

function laterEnd(a: string | undefined, b: string | undefined): string | undefined {
  if (a === undefined || b === undefined) return undefined;
  return a < b ? b : a;
}

const heightOf = (node: Node<unknown> | undefined): number => node?.height ?? 0;
