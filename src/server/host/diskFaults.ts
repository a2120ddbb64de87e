// Makes a member's log behave as on a slow, hung or full disk. It overrides methods of the open log
// at the first fault, so that members without faults pay for no wrapper.
import type { RaftLog } from "../../storage/wal/log.ts";
import { DelayQueue } from "../transport/delayQueue.ts";

/** A number is the delay of each synced write in milliseconds. */
export type DiskFault = number | "hung" | "full";

export class DiskFaults {
  readonly #log: RaftLog;
  readonly #completions = new DelayQueue();
  #delayMs = 0;

  constructor(log: RaftLog) {
    this.#log = log;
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
