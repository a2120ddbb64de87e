// Reads that may be served now. They are served in order while a turn has time for all of them. The
// rest are shared between clients by the time that their reads take.
//
// Health checks and the confirmations of lease renewals count as one more client.
import { type ClientBacklog, FairQueue } from "../../base/collections/fairQueue.ts";
import { clientOf } from "../requester.ts";
import type { ReadCompletion } from "../service.ts";

/** Time for one client before the next is served. */
const quantumMs = 0.5;
/** The least that a read is charged, also if the clock has not advanced. */
const readMsMin = 1 / 128;

export class ReadyReads {
  readonly #nowMs: () => number;
  readonly #backlog = new FairQueue<ReadCompletion>(quantumMs, () => readMsMin);
  #arrived: ReadCompletion[] = [];

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  get isEmpty(): boolean {
    return this.#arrived.length === 0 && this.#backlog.length === 0;
  }

  backlogs(): readonly ClientBacklog[] {
    return this.#backlog.backlogs();
  }

  add(reads: readonly ReadCompletion[]): void {
    // A round may contain more reads than a call can have arguments.
    for (const read of reads) this.#arrived.push(read);
  }

  /** Serves at least one read, and more while `hasTime` returns true. */
  serve(serveOne: (read: ReadCompletion) => void, hasTime: () => boolean): void {
    const arrived = this.#arrived;
    this.#arrived = [];

    const hasBacklog = this.#backlog.length > 0;
    let isInOrder = !hasBacklog;
    for (const read of arrived) {
      if (!isInOrder) {
        this.#backlog.push(clientOf(read), read);
      } else {
        serveOne(read);
        isInOrder = hasTime();
      }
    }

    if (hasBacklog) this.#serveBacklog(serveOne, hasTime);
  }

  removeAll(): readonly ReadCompletion[] {
    return this.#backlog.removeWhile(() => true).concat(this.#arrived.splice(0));
  }

  #serveBacklog(serveOne: (read: ReadCompletion) => void, hasTime: () => boolean): void {
    let startMs = this.#nowMs();
    do {
      const read = this.#backlog.shift();
      if (read === undefined) return;
      serveOne(read);

      const endMs = this.#nowMs();
      this.#backlog.charge(Math.max(0, endMs - startMs - readMsMin));
      startMs = endMs;
    } while (hasTime());
  }
}
