// Counts operations since the store was opened, for metrics only.

export class StoreCounters {
  ranges = 0;
  puts = 0;
  /** Delete requests, regardless of how many keys each one deleted. */
  deletes = 0;
  /** Transactions with more than one change. */
  txns = 0;
  /** Bytes of keys and values in all puts. */
  putBytes = 0;
  /** Rows that compactions removed. */
  compactedRows = 0;
}
