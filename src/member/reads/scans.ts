// Usage scans in progress. Each connection runs one at a time, and clients take turns with every
// step, so that a short scan does not wait for another client's long ones.
import { type Client, FairQueue } from "../../base/collections/fairQueue.ts";
import { type Account, SharedBudget } from "../../base/memory/sharedBudget.ts";
import { clientOf } from "../requester.ts";
import type { ReadCompletion } from "../service.ts";

/** A running scan takes up to 20 MiB. Further ones wait. */
export const runningScansMax = 16;
/** The limit on running and waiting scans. Beyond it, the heaviest client loses its newest. */
export const scansMax = 1_024;

interface ClientScans {
  readonly client: Client;
  readonly account: Account;
  /** The client's scans, oldest first. */
  readonly scans: ReadCompletion[];
}

export class Scans {
  readonly #reject: (scan: ReadCompletion) => void;
  readonly #paused: ReadonlySet<ReadCompletion>;
  readonly #budget = new SharedBudget(scansMax);
  readonly #clients = new Set<ClientScans>();
  /** Each client is in one of these two queues. */
  readonly #running = new FairQueue<ClientScans>(1, () => 1);
  readonly #waiting = new FairQueue<ClientScans>(1, () => 1);

  /**
   * @param reject receives the scans for which there is no space.
   * @param paused contains the scans that wait for rows.
   */
  constructor(reject: (scan: ReadCompletion) => void, paused: ReadonlySet<ReadCompletion>) {
    this.#reject = reject;
    this.#paused = paused;
  }

  get isEmpty(): boolean {
    return this.#clients.size === 0;
  }

  /** Whether `step` has something to do. */
  get mayStep(): boolean {
    const { length } = this.#running;
    if (length < runningScansMax && this.#waiting.length > 0) return true;

    let pausedCount = 0;
    for (const { scans } of this.#clients) {
      if (scans[0] !== undefined && this.#paused.has(scans[0])) pausedCount++;
    }
    return pausedCount < length;
  }

  add(scan: ReadCompletion): void {
    const { account, scans } = this.#ensureClient(clientOf(scan));
    if (account.take(1)) scans.push(scan);
    else this.#reject(scan);
  }

  /**
   * Runs one step of one scan.
   * @param step returns whether the scan has more to do.
   */
  step(step: (scan: ReadCompletion) => boolean): void {
    while (this.#running.length < runningScansMax) {
      const next = this.#waiting.shift();
      if (next === undefined) break;
      this.#running.push(next.client, next);
    }

    const own = this.#running.shift();
    if (own === undefined) return;
    const [scan] = own.scans;
    if (scan !== undefined && (this.#paused.has(scan) || step(scan))) {
      this.#running.push(own.client, own);
      return;
    }

    const finished = own.scans.shift();
    if (finished !== undefined) own.account.release(1);
    if (own.scans.length > 0) this.#waiting.push(own.client, own);
    else this.#remove(own);
  }

  removeAll(): readonly ReadCompletion[] {
    const all = [
      ...this.#running.removeWhile(() => true),
      ...this.#waiting.removeWhile(() => true),
    ];
    for (const own of all) this.#remove(own);
    return all.flatMap(({ scans }) => scans);
  }

  #ensureClient(client: Client): ClientScans {
    const { group, connection } = client;
    for (const own of this.#clients) {
      if (own.client.group === group && own.client.connection === connection) return own;
    }

    const scans: ReadCompletion[] = [];
    const account = this.#budget.open({
      group,
      reclaim: (count) => {
        account.release(count);
        for (const scan of scans.splice(-count)) this.#reject(scan);
      },
    });

    const own = { client, account, scans };
    this.#clients.add(own);
    this.#waiting.push(client, own);
    return own;
  }

  #remove(own: ClientScans): void {
    own.account.close();
    this.#clients.delete(own);
  }
}
