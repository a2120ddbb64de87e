// The dimensions of the table of clients and faults, and which of their combinations exist.

export const clientNames = [
  "websocket",
  "grpc",
  "watch",
  "lock",
  "backup",
  "go",
  "python",
] as const;
export type ClientName = (typeof clientNames)[number];

export const routeNames = [
  "all-endpoints",
  "balancer",
  "names",
  "one-name",
  "tunnels",
  "proxy",
  "gateway",
] as const;
export type RouteName = (typeof routeNames)[number];

/** Each fault hits the member that the clients reach first. It leads, unless the name says no. */
export const faultNames = [
  "killed",
  "frozen",
  "follower-frozen",
  "cut-off",
  "follower-cut-off",
  "removed",
  "under-repair",
  "packets-vanish",
  "name-hangs",
] as const;
export type FaultName = (typeof faultNames)[number];

/** All clients of a row run at the same time, against one new cluster. */
export interface Row {
  readonly route: RouteName;
  readonly fault: FaultName;
  readonly clients: readonly ClientName[];
}

export interface TrialOptions extends Row {
  readonly leaseTtlSec: number;
  /** The trial lasts at least this long after the fault, and then until all clients continue. */
  readonly observeSec: number;
}

/** The result of one client. A time is undefined if the client does not write, or not watch. */
export interface Cell {
  readonly client: ClientName;
  readonly problems: readonly string[];
  /** The longest time without an acknowledged write. */
  readonly outageMs?: number | undefined;
  /** The longest time from another client's write to its event. */
  readonly delayMs?: number | undefined;
  /** Whether its last write before the fault went to a member that the fault did not hit. */
  readonly usedOtherMember?: boolean;
}

const routesWithNames: readonly RouteName[] = ["names", "one-name", "gateway"];
const stockClients: readonly ClientName[] = ["go", "python"];

/**
 * Stock clients leave a failing member only through the gateway. It closes no connection of a member
 * that serves, so they need a keepalive of their own if only that connection has failed.
 */
function listClients(route: RouteName, fault: FaultName): readonly ClientName[] {
  if (route === "gateway" && fault !== "packets-vanish") return clientNames;
  return clientNames.filter((name) => !stockClients.includes(name));
}

export function listRows(): Row[] {
  const rows: Row[] = [];
  for (const route of routeNames) {
    for (const fault of faultNames) {
      if (fault === "name-hangs" && !routesWithNames.includes(route)) continue;
      rows.push({ route, fault, clients: listClients(route, fault) });
    }
  }
  return rows;
}
