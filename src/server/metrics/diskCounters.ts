// The durations of the log's writes and syncs, and the number of written bytes.
import { Histogram } from "../../base/collections/histogram.ts";
import { diskBoundsSec } from "../../member/counters.ts";
import type { LogCounters } from "../../storage/wal/logFile.ts";

export class DiskCounters implements LogCounters {
  readonly syncSec = new Histogram(diskBoundsSec);
  readonly writeSec = new Histogram(diskBoundsSec);
  writtenBytes = 0;
}
