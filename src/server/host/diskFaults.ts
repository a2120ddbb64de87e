// Makes a member's log behave as on a slow, hung or full disk. It overrides methods of the open log
// at the first fault, so that members without faults pay for no wrapper.

import type { Histogram } from "../../base/collections/histogram.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import { DelayQueue } from "../peers/delayQueue.ts";
import { replaceMethod } from "../tracing/replaceMethod.ts";

/** A number is the delay of each synced write in milliseconds. */
export type DiskFault = number | "hung" | "full";

export class DiskFaults {
  readonly #log: RaftLog;
  readonly #completions = new DelayQueue();
  #delayMs = 0;

  /**
   * @param syncSec the log's measured syncs, which include the delay as they would on a slow disk.
   */
  constructor(log: RaftLog, syncSec: Histogram) {
    this.#log = log;
    replaceMethod(syncSec, "observe", (observe) => (seconds, times = 1) => {
      observe(seconds + (Number.isFinite(this.#delayMs) ? this.#delayMs / 1000 : 0), times);
    });

    const save = log.save.bind(log);
    log.save = (write, mustSync, done) => {
      const isDelayed = (): boolean =>
        (mustSync && this.#delayMs > 0) || !this.#completions.isEmpty;
      const complete = (error?: Error): void => {
        if (isDelayed()) this.#completions.add(mustSync ? this.#delayMs : 0, () => done(error));
        else done(error);
      };

      if (!save(write, mustSync, complete)) return false;
      if (!isDelayed()) return true;
      complete();
      return false;
    };
  }

  /** Replaces the current fault; 0 ends it. */
  set(fault: DiskFault): void {
    const overrides = { isOutOfSpace: true, hasSpace: () => false } satisfies Partial<RaftLog>;
    for (const [name, value] of Object.entries(overrides)) {
      if (fault === "full") Object.defineProperty(this.#log, name, { value, configurable: true });
      else Reflect.deleteProperty(this.#log, name);
    }

    const delayMs = typeof fault === "number" ? fault : 0;
    this.#delayMs = fault === "hung" ? Number.POSITIVE_INFINITY : delayMs;
    if (fault !== "hung") this.#completions.flush();
  }
}
