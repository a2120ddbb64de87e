// What one client has experienced in a trial, and whether that has the required property.
import type { Cell, ClientName } from "./table.ts";

/** The key that the driver writes and the clients watch. */
export const newsKey = "news";

/** A write of the driver, or its arrival at a client. */
export interface TimedRevision {
  readonly revision: number;
  readonly atMs: number;
}

export interface Duties {
  /** It writes each of the keys CLIENT/1, CLIENT/2 and so on once. */
  readonly writes?: boolean;
  readonly watches?: boolean;
  /** It attaches a key with the prefix lease/CLIENT to a lease. */
  readonly holdsLease?: boolean;
}

export class ClientRecord {
  readonly client: ClientName;
  readonly duties: Duties;
  readonly problems: string[] = [];
  readonly writes: { readonly key: string; readonly memberId: bigint; readonly atMs: number }[] =
    [];
  readonly #arrivals: TimedRevision[] = [];
  #lastVersion: number | undefined;

  constructor(client: ClientName, duties: Duties) {
    this.client = client;
    this.duties = duties;
  }

  onWrite(key: string, memberId: bigint): void {
    this.writes.push({ key, memberId, atMs: performance.now() });
  }

  onEvent(revision: number, version: number): void {
    if (this.#lastVersion !== undefined && version !== this.#lastVersion + 1) {
      this.problems.push(`its watch delivered version ${version} after ${this.#lastVersion}`);
    }
    this.#lastVersion = version;
    this.onArrival(revision);
  }

  /** The client has received every write up to this revision. */
  onArrival(revision: number): void {
    this.#arrivals.push({ revision, atMs: performance.now() });
  }

  /** Lists what the client has not done since this write of the driver. */
  listMissingWork({ revision, atMs }: TimedRevision): string[] {
    const missing: string[] = [];
    if (this.duties.writes && (this.writes.at(-1)?.atMs ?? 0) <= atMs) {
      missing.push("it does not write");
    }
    if (this.duties.watches && (this.#arrivals.at(-1)?.revision ?? 0) < revision) {
      missing.push("it receives no events");
    }
    return missing;
  }

  /** @param news the driver's writes since the fault. */
  toCell(faultMs: number, victimId: bigint, news: readonly TimedRevision[]): Cell {
    const endMs = performance.now();
    const later = this.writes.map(({ atMs }) => atMs).filter((atMs) => atMs > faultMs);
    const times = [faultMs, ...later, endMs];
    const gaps = times.slice(1).map((atMs, i) => atMs - (times[i] ?? 0));

    const delays = news.map(({ revision, atMs }) => {
      const arrival = this.#arrivals.find((one) => one.revision >= revision);
      return (arrival?.atMs ?? endMs) - atMs;
    });

    const lastBefore = this.writes.findLast(({ atMs }) => atMs <= faultMs);
    return {
      client: this.client,
      problems: [...this.problems],
      outageMs: this.duties.writes ? Math.max(...gaps) : undefined,
      delayMs: this.duties.watches ? Math.max(0, ...delays) : undefined,
      usedOtherMember: lastBefore !== undefined && lastBefore.memberId !== victimId,
    };
  }
}
