// Durations of requests, for the metrics of etcd 3.6 and 3.7. Writes read the clock once a batch.

import { exponentialBounds, Histogram } from "../../base/collections/histogram.ts";
import { CommandKind, forEachCommand } from "./command.ts";

const requestBoundsSec = exponentialBounds(0.001, 2, 14);
const rangeBoundsSec = exponentialBounds(0.0001, 2, 20);

/** The durations of successful and of rejected requests, in seconds. */
export class Durations {
  readonly done: Histogram;
  readonly rejected: Histogram;

  constructor(boundsSec = requestBoundsSec) {
    this.done = new Histogram(boundsSec);
    this.rejected = new Histogram(boundsSec);
  }

  observe(tookMs: number, isDone: boolean, times = 1): void {
    const histogram = isDone ? this.done : this.rejected;
    histogram.observe(tookMs / 1_000, times);
  }
}

export class RequestCounters {
  /** These three measure the time from a request to its response. */
  readonly ranges = new Durations();
  readonly readOnlyTxns = new Durations();
  readonly commands = new Map<number, Durations>();

  /** The time to read a range or a part of a stream, without the wait for a quorum. */
  readonly rangeReads = new Durations(rangeBoundsSec);
  /** The time to send all events of a turn, one event, or one control or progress message. */
  readonly watchSec = {
    turn: new Histogram(requestBoundsSec),
    event: new Histogram(requestBoundsSec),
    control: new Histogram(requestBoundsSec),
    progress: new Histogram(requestBoundsSec),
  };

  /**
   * Counts each command of a batch with the wait of its first one.
   * @param isApplied as in etcd, a command that the state machine rejects has succeeded here.
   */
  onBatch(data: Uint8Array, tookMs: number, isApplied: boolean): void {
    let runKind = 0;
    let runCount = 0;
    forEachCommand(data, (outer, from) => {
      const kind = outer === CommandKind.authenticated ? (data[from] ?? 0) : outer;
      if (kind !== runKind && runCount > 0) {
        this.#getOrAddDurations(runKind).observe(tookMs, isApplied, runCount);
        runCount = 0;
      }
      runKind = kind;
      runCount++;
    });
    this.#getOrAddDurations(runKind).observe(tookMs, isApplied, runCount);
  }

  onEventsSent(count: number, tookMs: number): void {
    this.watchSec.turn.observe(tookMs / 1_000);
    this.watchSec.event.observe(tookMs / 1_000 / count);
  }

  #getOrAddDurations(kind: number): Durations {
    let durations = this.commands.get(kind);
    if (durations === undefined) {
      durations = new Durations();
      this.commands.set(kind, durations);
    }
    return durations;
  }
}
