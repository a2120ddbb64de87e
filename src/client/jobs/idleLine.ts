// The line of the workers that wait for a job, so that a job wakes only one of them.
//
// Only the first worker watches the jobs. Each other one watches the key before its own. The line
// only saves requests: a worker may claim a job at any time, and anybody may delete these keys.

import { equalBytes } from "../../base/bytes.ts";
import type { RequestOp } from "../../protocol/proto/kv.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import { keyAfter } from "../kv/requests.ts";
import { op } from "../kv/txn.ts";
import { type Backlog, type Listing, untilEventOrTime } from "./backlog.ts";
import { formatNumber, type Layout } from "./layout.ts";
import { commitOnce, lacksSpace } from "./requests.ts";
import type { Session } from "./session.ts";

/** Those ahead may have died, so a worker reads again after this time for each of them. */
const patienceMs = 2_000;

interface LineParts {
  readonly client: KeyStore;
  readonly layout: Layout;
  readonly backlog: Backlog;
}

/** One worker's place in the line. */
export class IdleLine {
  readonly #parts: LineParts;
  readonly #session: Session;
  /** It is defined while the key may exist. */
  #key: Uint8Array | undefined;
  #isFirst = false;

  constructor(parts: LineParts, session: Session) {
    this.#parts = parts;
    this.#session = session;
  }

  /** Enters the line if necessary, and waits until another listing is worthwhile. */
  async wait(listing: Listing, signal: AbortSignal): Promise<void> {
    const { client, layout, backlog } = this.#parts;
    if (listing.hasSkipped) {
      // The next worker may be able to take those jobs.
      this.leave();
      return await backlog.waitForJob(listing, signal);
    }

    const { lease } = this.#session;
    const isEntering = this.#key === undefined;
    const path = `${formatNumber(listing.revision)}-${lease.id.toString(16)}`;
    this.#key ??= layout.key("idle-workers", path);

    const key = this.#key;
    const upToOwn = { from: layout.key("idle-workers"), to: keyAfter(key) };
    const txn = client.txn();
    if (isEntering) txn.then(op.put(key, "", { lease: lease.id }));
    txn.then(op.get(upToOwn, { order: "descend", limit: 2, keysOnly: true }));

    const result = await commitOnce(txn, signal).catch((error: unknown) => {
      if (!lacksSpace(error)) throw error;
    });
    const line = result?.results.at(-1);
    if (result === undefined || line?.kind !== "range") {
      this.onLeft();
      return await backlog.waitForJob(listing, signal);
    }

    const [own, ahead] = line.pairs;
    if (own === undefined || !equalBytes(own.key, key)) return this.onLeft();
    this.#isFirst = ahead === undefined;
    if (ahead === undefined) return await backlog.waitForJob(listing, signal);

    const range = { from: ahead.key, to: upToOwn.to };
    const from = result.header.revision + 1;
    const deletions = client.watch(range, { from, filters: ["noPut"], signal });
    await untilEventOrTime(deletions, () => true, (line.count - 1) * patienceMs);
  }

  /** The operations that leave the line. Call `onLeft` once they are applied. */
  buildLeave(): RequestOp[] {
    return this.#key === undefined ? [] : [op.delete(this.#key)];
  }

  onLeft(): void {
    this.#key = undefined;
    this.#isFirst = false;
  }

  /** Leaves the line in the background. */
  leave(): void {
    const key = this.#key;
    if (key !== undefined) this.#session.deletions.add(key, op.delete(key)).catch(() => {});
    this.onLeft();
  }

  /**
   * The first worker wakes others for the jobs that it cannot take. If that fails, they wake one
   * after another, as each one leaves.
   */
  async wakeOthers(jobCount: number): Promise<void> {
    if (!this.#isFirst || jobCount < 2) return;

    const { client, layout } = this.#parts;
    const line = layout.all("idle-workers");
    try {
      const { pairs } = await client.getAll(line, { limit: jobCount, keysOnly: true });
      const last = pairs.at(-1);
      if (last === undefined || pairs.length === 1) return;
      await client.delete({ from: line.from, to: keyAfter(last.key) });
    } catch {}
  }
}
