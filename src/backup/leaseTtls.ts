// Looks up the TTLs of leases. A watch event has only the ID of its lease, and a short lease may be
// gone when its segment is stored, so each lookup starts when the event arrives.
import type { LeaseId } from "../base/brand.ts";
import { Fifo } from "../base/collections/fifo.ts";
import { EtcdError } from "../base/errors.ts";
import type { Segment } from "./segment.ts";
import type { Source } from "./source.ts";

const lookupsMax = 64;

/** The leases of one segment. Nothing is cached for longer, since clients can reuse an ID. */
export class LeaseTtls {
  readonly #source: Pick<Source, "leaseTtl">;
  /** The TTL of each lease in seconds, or undefined until the cluster has responded. */
  readonly #ttls = new Map<LeaseId, number | undefined>();
  readonly #queue = new Fifo<LeaseId>();
  readonly #workers = new Set<Promise<void>>();

  constructor(source: Pick<Source, "leaseTtl">) {
    this.#source = source;
  }

  get size(): number {
    return this.#ttls.size;
  }

  add(id: LeaseId): void {
    if (this.#ttls.has(id)) return;
    this.#ttls.set(id, undefined);
    this.#queue.push(id);

    if (this.#workers.size >= lookupsMax) return;
    const worker = this.#work(() => this.#workers.delete(worker));
    this.#workers.add(worker);
  }

  /** Waits for the lookups. Those that failed are repeated for the `next` segment. */
  async finish(next: () => LeaseTtls): Promise<Segment["leases"]> {
    await Promise.all(this.#workers);

    const found: [string, number][] = [];
    for (const [id, ttlSec] of this.#ttls) {
      if (ttlSec === undefined) next().add(id);
      else if (ttlSec > 0) found.push([`${id}`, ttlSec]);
    }
    return found;
  }

  async #work(onIdle: () => void): Promise<void> {
    try {
      for (let id = this.#queue.shift(); id !== undefined; id = this.#queue.shift()) {
        this.#ttls.set(id, await this.#source.leaseTtl(id));
      }
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      // The cluster may be lost. Storing the segment must not wait for a timeout per lease.
      this.#queue.clear();
    } finally {
      onIdle();
    }
  }
}
