// Tracks one member's headroom, and converts it into the total that a load test may spend.
import type { Message } from "../../protocol/proto/message.ts";
import { metricValues } from "../metrics/metricValues.ts";
import { type Allowance, type LimitName, limits, readSpent } from "./allowance.ts";
import { beforeDeletion, type Footprint, noFootprint } from "./footprint.ts";
import { computeHeadroom, type Headroom, type LoadScope, type Reading } from "./thresholds.ts";

export interface MemberSource {
  /** Sends an empty request. @returns undefined after an error. */
  call(path: string): Promise<Message | undefined>;
  /** The text of /metrics. */
  metrics(): Promise<string | undefined>;
}

/**
 * A scrape costs CPU time and resets some metrics, so it is repeated only after some time, or when
 * the load has used a share of its headroom. The time is short without a status, and with the quota
 * of a prefix, which other clients can fill quickly.
 */
const scrapeAfter = { ms: 10_000, shortMs: 1_000, share: 1 / 8 };
/** A member's numbers may not yet include writes that are more recent than this. */
const lagMs = 1_000;

export class MemberCeilings {
  /** A member that does not respond keeps its ceilings. */
  readonly ceilings = new Map<LimitName, number>();
  reading: Reading = { metrics: new Map() };
  /** Whether the member has been polled, and nothing is known about it. */
  isUnreachable = false;

  readonly #source: MemberSource;
  readonly #scope: LoadScope;
  readonly #allowance: Allowance;

  #lastScrape = { ms: -Infinity, spent: noFootprint };
  #scrapedHeadroom: Headroom = new Map();
  /** What had been spent at each poll within the last `lagMs`. */
  readonly #recentPolls: { readonly ms: number; readonly spent: Footprint }[] = [];
  /** What had been spent at the last poll before those. */
  #settled = noFootprint;

  constructor(source: MemberSource, scope: LoadScope, allowance: Allowance) {
    this.#source = source;
    this.#scope = scope;
    this.#allowance = allowance;
  }

  async update(ms: number, mustScrape: boolean): Promise<void> {
    const spent = readSpent(this.#allowance);
    this.#recentPolls.push({ ms, spent });
    while (ms - (this.#recentPolls[0]?.ms ?? ms) >= lagMs) {
      this.#settled = this.#recentPolls.shift()?.spent ?? spent;
    }
    const settled = beforeDeletion(this.#settled);

    const [status, hasScraped] = await Promise.all([
      // etcd may require the role root for the status.
      this.#source.call("/etcdserverpb.Maintenance/Status"),
      mustScrape ? this.#scrape(ms, spent) : false,
    ]);
    let isFresh = hasScraped;
    if (!mustScrape && this.#isScrapeDue(ms, spent, status)) {
      isFresh = await this.#scrape(ms, spent);
    }

    const { metrics, quotas } = this.reading;
    this.isUnreachable = status === undefined && metrics.size === 0 && quotas === undefined;
    this.reading = { ...this.reading, status };

    const headroom = computeHeadroom(this.reading, this.#scope);
    const sent = beforeDeletion(readSpent(this.#allowance));
    for (const [name, free] of headroom) {
      const { resource } = limits[name];
      const previous = this.ceilings.get(name);
      // The share of the history applies to the whole command.
      if (name === "retention" && previous !== undefined) continue;

      // The member has counted at most what was sent, and at least what has settled, unless it is
      // stalled.
      const most = sent[resource] + free;
      const isCurrent = isFresh && (mustScrape || free !== this.#scrapedHeadroom.get(name));
      const least = isCurrent ? settled[resource] + free : -Infinity;
      if (isFresh || resource === "storeBytes") {
        this.ceilings.set(name, Math.min(most, Math.max(least, previous ?? most)));
      }
    }
    if (isFresh) this.#scrapedHeadroom = headroom;
  }

  #isScrapeDue(ms: number, spent: Footprint, status: Message | undefined): boolean {
    const hasPrefixQuota = this.ceilings.has("prefixBytes") || this.ceilings.has("prefixKeys");
    const intervalMs =
      hasPrefixQuota || status === undefined ? scrapeAfter.shortMs : scrapeAfter.ms;
    if (ms - this.#lastScrape.ms >= intervalMs) return true;

    return this.ceilings.entries().some(([name, ceiling]) => {
      const { resource } = limits[name];
      const before = this.#lastScrape.spent[resource];
      return spent[resource] - before > Math.max(0, scrapeAfter.share * (ceiling - before));
    });
  }

  /** @returns false if the previous page has to be kept. */
  async #scrape(ms: number, spent: Footprint): Promise<boolean> {
    const metrics = metricValues(await this.#source.metrics());
    if (metrics.size === 0 && this.reading.metrics.size > 0) return false;

    const quotas = metrics.size > 0 ? undefined : await this.#source.call("/quorlet.Quota/List");
    this.reading = { metrics, quotas };
    this.#lastScrape = { ms, spent };
    return true;
  }
}
