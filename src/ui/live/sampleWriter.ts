// Writes the keys of one run of the sample load, and never a key of another client.
import { errorMessage } from "../../base/builtins.ts";
import { errLeaseNotFound } from "../../base/errors.ts";
import type { Client } from "../../client/client.ts";
import { compare, op } from "../../client/kv/txn.ts";

export const samplePrefix = "sample-load/";

const sampleValue = "written by the dashboard";
const keyCount = 8;
/** The limit of one request. It exceeds the usual duration of an election. */
const timeoutMs = 3_000;
const leaseTtlSec = 10;
/** The page may not send keep-alives, so its writes move the keys to a new lease this often. */
const leaseUseMs = 5_000;

export class SampleWriter {
  readonly #client: Client;
  #directory = chooseDirectory();
  #writeCount = 0;
  /** The current lease and the one before it. Earlier ones expire. */
  #leases: readonly bigint[] = [];
  #nextGrantMs = 0;

  constructor(client: Client) {
    this.#client = client;
  }

  /** Writes the next key, provided that it is missing or as this writer left it. */
  async write(): Promise<void> {
    const client = this.#client;
    const key = `${this.#directory}${this.#writeCount++ % keyCount}`;
    const put = op.put(key, sampleValue, { lease: await this.#obtainLease() });
    const create = client.txn().if(compare(key).version("=", 0)).then(put);

    try {
      const result = await client
        .txn()
        .if(compare(key).value("=", sampleValue), compare(key).lease("!=", 0n))
        .then(put)
        .else(op.txn(create))
        .commit({ timeoutMs });

      const isTaken = !result.succeeded && !result.results[0].succeeded;
      if (isTaken) this.#directory = chooseDirectory();
    } catch (error) {
      if (errorMessage(error) === errLeaseNotFound.message) this.#nextGrantMs = 0;
      throw error;
    }
  }

  /** Revokes the leases. If that fails, the keys remain until the leases expire. */
  async removeKeys(): Promise<void> {
    await Promise.allSettled(this.#leases.map((id) => this.#client.revokeLease(id, { timeoutMs })));
  }

  async #obtainLease(): Promise<bigint> {
    const [current] = this.#leases;
    if (current !== undefined && performance.now() < this.#nextGrantMs) return current;

    const lease = await this.#client.lease({ ttl: leaseTtlSec, timeoutMs });
    lease.stopKeepAlive();
    this.#leases = [lease.id, ...this.#leases.slice(0, 1)];
    this.#nextGrantMs = performance.now() + leaseUseMs;
    return lease.id;
  }
}

/** The name is random, so that each tab has its own keys. */
function chooseDirectory(): string {
  const [id = 0] = crypto.getRandomValues(new Uint32Array(1));
  return `${samplePrefix}${id.toString(16).padStart(8, "0")}/`;
}
