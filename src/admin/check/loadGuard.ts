// Keeps a load test below every threshold of a cluster that holds the user's data. It checks the
// plan beforehand, and then polls the members to update the allowance, which also limits a run of
// unknown size.
import { minOf } from "../../base/collections/extremes.ts";
import { sizeText } from "../../base/text/sizeText.ts";
import type { Message } from "../../protocol/proto/message.ts";
import {
  type Allowance,
  type LimitName,
  limitNames,
  limits,
  newAllowance,
  readSpent,
} from "./allowance.ts";
import { buildFootprint, type Footprint, type Resource } from "./footprint.ts";
import { MemberCeilings } from "./memberCeilings.ts";
import { estimatePermanentRate, type LoadFootprint, type PermanentRate } from "./permanentRate.ts";
import { isEtcd, type LoadScope } from "./thresholds.ts";

export interface GuardedCluster {
  readonly endpoints: readonly string[];
  /** Sends an empty request to one of the endpoints. */
  call(endpoint: string, path: string): Promise<Message>;
  /** The text of /metrics, at an endpoint or at a URL that a member advertises. */
  metrics(url: string): Promise<string | undefined>;
}

export interface Admission {
  /** Why the plan does not fit, if so. It completes a sentence that starts with "the run". */
  readonly rejection: string | undefined;
  /** A clause about the limit that the plan comes closest to. */
  readonly available: string;
}

const pollMs = 250;

const amountText = (amount: number, resource: Resource): string =>
  resource.endsWith("Bytes") ? sizeText(amount) : `${Math.floor(amount)} ${resource}`;

export class LoadGuard implements Disposable {
  readonly allowance: Allowance = newAllowance();
  readonly #cluster: GuardedCluster;
  readonly #scope: LoadScope;
  readonly #compactFlag: string;

  readonly #members: MemberCeilings[];
  readonly #updates = new Map<MemberCeilings, Promise<void>>();
  #timer: NodeJS.Timeout | undefined;

  /** @param compactFlag the name of the flag that sets `scope.mayCompact`, for messages. */
  constructor(cluster: GuardedCluster, scope: LoadScope, compactFlag: string) {
    this.#cluster = cluster;
    this.#scope = scope;
    this.#compactFlag = compactFlag;
    this.#members = cluster.endpoints.map((endpoint) => {
      const call = (path: string) => cluster.call(endpoint, path).catch(() => undefined);
      return new MemberCeilings(
        { call, metrics: () => cluster.metrics(endpoint) },
        scope,
        this.allowance,
      );
    });
  }

  /** @returns a sentence for each kind of limit that cannot be read. */
  async start(): Promise<readonly string[]> {
    await this.#refresh();
    const pages = this.#members.map(({ reading }) => reading.metrics);
    const unread = await this.#addOtherMembers();

    this.#timer = setInterval(() => {
      for (const member of this.#members) void this.#update(member, false);
    }, pollMs).unref();

    const notes: string[] = [];
    if (unread.length > 0) {
      notes.push(
        `Warning: cannot read /metrics of ${unread.join(", ")}, so the load may exceed limits that only this page reports, such as memory, disk space and retention.`,
      );
    }
    if (pages.some(isEtcd) && !this.#scope.mayCompact) {
      notes.push(
        "etcd does not report its retention. With --auto-compaction-mode=revision, writes shorten the history of all keys.",
      );
    }
    return notes;
  }

  /** Returns the amounts that may still be written. */
  async free(): Promise<Footprint> {
    await this.#refresh();
    return buildFootprint((resource) =>
      minOf(
        limitNames.map((name) =>
          limits[name].resource === resource ? this.#computeFree(name) : Infinity,
        ),
      ),
    );
  }

  /** Returns the rate of the member with the tightest limits. */
  permanentRate(load: LoadFootprint): PermanentRate | undefined {
    const [lowest] = this.#members
      .flatMap(({ reading }) => estimatePermanentRate(reading.metrics, load) ?? [])
      .sort((a, b) => a.perSec - b.perSec);
    return lowest;
  }

  async admit(plan: Footprint): Promise<Admission> {
    await this.#refresh();

    const [closest] = limitNames
      .map((name) => {
        const needed = plan[limits[name].resource];
        const free = this.#computeFree(name);
        return { name, needed, free, share: needed === 0 ? 0 : needed / free };
      })
      .filter(({ free }) => free < Infinity)
      .sort((a, b) => b.share - a.share || a.free - b.free);
    if (closest === undefined) {
      return { rejection: undefined, available: "the cluster reports no quota" };
    }

    const { name, needed, free } = closest;
    const { resource, text, remedy } = limits[name];
    const available = `${amountText(free, resource)} can safely be used within ${text}`;
    const flag = name === "retention" ? ` with ${this.#compactFlag}` : "";
    const rejection = `would write about ${amountText(needed, resource)}, but only ${available}; write less, or ${remedy}${flag}`;
    return { rejection: needed > free ? rejection : undefined, available };
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  #lowestCeiling(name: LimitName): number {
    return minOf(this.#members.map(({ ceilings }) => ceilings.get(name) ?? Infinity));
  }

  #computeFree(name: LimitName): number {
    return Math.max(
      0,
      this.#lowestCeiling(name) - readSpent(this.allowance)[limits[name].resource],
    );
  }

  async #refresh(): Promise<void> {
    await Promise.all(
      this.#members.map(async (member) => {
        if (member.isUnreachable) return;
        await this.#updates.get(member);
        await this.#update(member, true);
      }),
    );
  }

  /** Runs one update at a time per member, so that one that hangs does not delay the others. */
  #update(member: MemberCeilings, mustScrape: boolean): Promise<void> {
    const update =
      this.#updates.get(member) ??
      member.update(performance.now(), mustScrape).then(() => {
        this.#updates.delete(member);
        this.allowance.ceilings.set(limitNames.map((name) => this.#lowestCeiling(name)));
      });
    this.#updates.set(member, update);
    return update;
  }

  /**
   * Adds the members that are not among the endpoints, because they may have lower limits.
   * @returns the members without readable metrics.
   */
  async #addOtherMembers(): Promise<readonly string[]> {
    const { endpoints, call, metrics } = this.#cluster;
    const list = await Promise.any(
      endpoints.map((endpoint) => call(endpoint, "/etcdserverpb.Cluster/MemberList")),
    ).catch(() => undefined);
    if (list === undefined) {
      return endpoints.filter((_, at) => !this.#members[at]?.reading.metrics.size);
    }

    const unread = list.parts("members").map(async (member) => {
      const id = member.id("ID").toString(16);
      const series = `etcd_server_id{server_id="${id}"}`;
      if (this.#members.some(({ reading }) => reading.metrics.has(series))) return [];

      for (const url of member.texts("clientURLs")) {
        const source = {
          call: () => Promise.resolve(undefined),
          metrics: () => metrics(url).catch(() => undefined),
        };
        // From this machine, an advertised URL may lead to another server.
        if (!(await source.metrics())?.includes(series)) continue;
        this.#members.push(new MemberCeilings(source, this.#scope, this.allowance));
        return [];
      }
      return [member.text("name") || id];
    });
    return (await Promise.all(unread)).flat();
  }
}
