// Binary search in a sorted array.

/**
 * Counts the items at the start of the array that satisfy a condition.
 * @param isLeading must be false for all items after the first one for which it is false.
 */
export function countLeading<T>(
  items: readonly T[],
  isLeading: (item: T, index: number) => boolean,
): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isLeading(items[middle] as T, middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
