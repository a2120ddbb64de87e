// The load by client and by prefix, as one member reports it, and the sum over all members.
// `top` and the dashboard both use this module. Keys and prefixes are latin1 strings.

import type { Interval } from "../../base/collections/rangeTree.ts";

/**
 * What forms one client. "user": a user's connections together, and others by address.
 * "host": all connections from one host. "connection": each address.
 */
export const clientGroupings = ["user", "host", "connection"] as const;
export type ClientGrouping = (typeof clientGroupings)[number];

export interface LoadRequest {
  /** The number of segments in a prefix. At depth 2, /app/jobs/7/state counts under /app/jobs/. */
  readonly depth: number;
  readonly groupBy: ClientGrouping;
}

export const defaultLoadRequest: LoadRequest = { depth: 2, groupBy: "user" };

/** Rates are estimates from a sample of the last two to three seconds. */
export interface Load {
  readonly readsPerSec: number;
  /** Lease renewals count as writes. */
  readonly writesPerSec: number;
  /** Requests that failed with `too many requests`. They count neither as reads nor as writes. */
  readonly rejectedPerSec: number;
  /** The bytes of requests, responses and watch events. */
  readonly bytesPerSec: number;
  readonly watchers: number;
  /** The leases that a client last granted or renewed, or that have keys under a prefix. */
  readonly leases: number;
}

export interface ClientLoad extends Load {
  /**
   * A user, an address, a host, or both a user and an address. `HOST:*` stands for many connections
   * with one request each.
   */
  readonly client: string;
}

export interface PrefixLoad extends Load {
  /** The prefix, or "" for requests that span all prefixes. */
  readonly prefix: string;
}

export interface SlowRequest {
  readonly member: string;
  /** The client's name. Only root sees the names of other users' clients. */
  readonly client: string | undefined;
  /** The method's name, such as "KV/Range". */
  readonly method: string;
  /** The requested keys, or undefined if the request names none. */
  readonly keys: Interval | undefined;
  readonly durationMs: number;
  readonly bytes: number;
  /** Time since the response. */
  readonly ageMs: number;
  readonly error: string | undefined;
}

/** The watcher of one stream that is furthest behind. */
export interface LaggingWatcher {
  readonly member: string;
  /** The client's name. Only root sees the names of other users' clients. */
  readonly client: string | undefined;
  readonly keys: Interval;
  readonly revisionsBehind: number;
  /** Whether it waits for its client to read. Otherwise the member is sending it history. */
  readonly isBlocked: boolean;
}

export interface ClusterLoad {
  /** The largest share of all requests or of all bytes comes first, as for `prefixes`. */
  readonly clients: readonly ClientLoad[];
  readonly prefixes: readonly PrefixLoad[];
  /** The slowest requests of the last 30 seconds of sampling, the slowest first. */
  readonly slowest: readonly SlowRequest[];
  /** The lagging watchers, with the one that is furthest behind first. */
  readonly lagging: readonly LaggingWatcher[];
  /** False if the lists contain only the user's own requests and the keys that it may read. */
  readonly isRoot: boolean;
  /** False if a member has more leases than it attributes to clients. */
  readonly hasAllLeases: boolean;
}

export interface MemberLoad extends ClusterLoad {
  /** The member's id in hexadecimal. */
  readonly member: string;
  /**
   * By client: the ids of its leases, each with an age that is lowest for the latest grant or
   * renewal. A client may grant a lease through one member and renew it through another.
   */
  readonly heldLeases: readonly (readonly [string, readonly (readonly [string, number])[]])[];
}

/** The limit of slow requests in a report, and that of lagging watchers. */
export const listedMax = 10;

export const noLoad: Load = {
  readsPerSec: 0,
  writesPerSec: 0,
  rejectedPerSec: 0,
  bytesPerSec: 0,
  watchers: 0,
  leases: 0,
};

/** Adds up the reports of several members. A member that occurs twice counts once. */
export function mergeLoad(memberLoads: readonly MemberLoad[]): ClusterLoad {
  const reports = [...new Map(memberLoads.map((report) => [report.member, report])).values()];
  const leases = leasesByClient(reports);
  const clients = sumBy(
    reports.flatMap((report) => report.clients),
    ({ client }) => client,
  ).map((row) => ({ ...row, leases: leases.get(row.client) ?? 0 }));
  const prefixes = sumBy(
    reports.flatMap((report) => report.prefixes),
    ({ prefix }) => prefix,
  );

  return {
    clients: byShare(clients.filter(hasLoad)),
    prefixes: byShare(prefixes),
    slowest: reports
      .flatMap((report) => report.slowest)
      .sort((a, b) => b.durationMs - a.durationMs)
      .slice(0, listedMax),
    lagging: reports
      .flatMap((report) => report.lagging)
      .sort((a, b) => b.revisionsBehind - a.revisionsBehind)
      .slice(0, listedMax),
    isRoot: reports.every((report) => report.isRoot),
    hasAllLeases: reports.every((report) => report.hasAllLeases),
  };
}

const requestsPerSec = (row: Load): number =>
  row.readsPerSec + row.writesPerSec + row.rejectedPerSec;

const hasLoad = (row: Load): boolean =>
  requestsPerSec(row) + row.bytesPerSec + row.watchers + row.leases > 0;

function sumBy<Row extends Load>(rows: readonly Row[], nameOf: (row: Row) => string): Row[] {
  const sums = new Map<string, Row>();
  for (const row of rows) {
    const sum = sums.get(nameOf(row)) ?? noLoad;
    sums.set(nameOf(row), {
      ...row,
      readsPerSec: sum.readsPerSec + row.readsPerSec,
      writesPerSec: sum.writesPerSec + row.writesPerSec,
      rejectedPerSec: sum.rejectedPerSec + row.rejectedPerSec,
      bytesPerSec: sum.bytesPerSec + row.bytesPerSec,
      watchers: sum.watchers + row.watchers,
      // Every member has all leases and their keys.
      leases: Math.max(sum.leases, row.leases),
    });
  }
  return [...sums.values()];
}

/** Counts each lease once, for the client that used it last. */
function leasesByClient(reports: readonly MemberLoad[]): ReadonlyMap<string, number> {
  const holders = new Map<string, { readonly client: string; readonly ageMs: number }>();
  for (const [client, leases] of reports.flatMap((report) => report.heldLeases)) {
    for (const [id, ageMs] of leases) {
      if (ageMs < (holders.get(id)?.ageMs ?? Infinity)) holders.set(id, { client, ageMs });
    }
  }

  const counts = new Map<string, number>();
  for (const { client } of holders.values()) counts.set(client, (counts.get(client) ?? 0) + 1);
  return counts;
}

function byShare<Row extends Load>(rows: readonly Row[]): Row[] {
  const requests = rows.reduce((sum, row) => sum + requestsPerSec(row), 0) || 1;
  const bytes = rows.reduce((sum, row) => sum + row.bytesPerSec, 0) || 1;
  const largestShare = (row: Load): number =>
    Math.max(requestsPerSec(row) / requests, row.bytesPerSec / bytes);
  return rows.toSorted(
    (a, b) => largestShare(b) - largestShare(a) || b.watchers + b.leases - (a.watchers + a.leases),
  );
}
