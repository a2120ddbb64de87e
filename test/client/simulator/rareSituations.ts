// Situations that have hurt users, and that too few seeds would contain by chance.
import type { Prng } from "../../../src/base/prng.ts";
import {
  type Activity,
  drawScenario,
  type Episode,
  type Fault,
  fastBytesPerMs,
  harmlessFaults,
  type Scenario,
} from "./scenario.ts";

const listFaults = ({ episodes }: Scenario): string =>
  episodes.map(({ fault, isLong }) => (isLong ? fault : "short")).join();

const listAll = ({ episodes }: Scenario): string => episodes.map(({ fault }) => fault).join();

const isFast = ({ episodes }: Scenario): boolean =>
  episodes.every((one) => one.bytesPerMs === fastBytesPerMs && one.handshakeMs === 0);

const hasProxyEndpoints = ({ route, proxy }: Scenario): boolean =>
  route === "endpoints" && proxy !== undefined;

const situations: readonly ((scenario: Scenario) => boolean)[] = [
  // A write has an unknown outcome behind a proxy that passes no fence.
  (scenario) =>
    ["denies", "resets"].includes(scenario.proxy?.filter ?? "") &&
    /^(vanished|frozen)/.test(listFaults(scenario)),

  // The proxy of a former member outlasts a restore.
  (scenario) => hasProxyEndpoints(scenario) && /restoredInPart/.test(listFaults(scenario)),

  // A connection that a proxy has kept through a restore becomes silent.
  (scenario) => scenario.proxy !== undefined && listFaults(scenario) === "restored,vanished",

  // A script starts while one of its endpoints is the proxy of a frozen member.
  (scenario) =>
    hasProxyEndpoints(scenario) &&
    scenario.clients.some(({ startsLate }) => startsLate) &&
    scenario.episodes.at(-1)?.fault === "frozen",

  // The scope of a lease may end, or a steady writer continue, on a silent connection.
  (scenario) => isFast(scenario) && listFaults(scenario) === "vanished",

  // The search of a client whose member cannot serve meets another cluster.
  (scenario) => scenario.hasStrayMember && /^(cutOff|repairing)/.test(listFaults(scenario)),

  // A browser receives messages that take longer than its idle timeout.
  ({ clients, episodes: [first] }) =>
    clients.every(({ platform }) => platform === "browser") &&
    first?.bytesPerMs === 50 &&
    first.isLong &&
    harmlessFaults.includes(first.fault) &&
    first.hasLongMessages,

  // A gateway that cannot check the members has one that rejects requests.
  (scenario) =>
    scenario.route === "follow" &&
    !scenario.gatewayHasLogin &&
    /^(cutOff|repairing)/.test(listFaults(scenario)),

  // The clients of a name lose their connections after they have left a member.
  ({ route, episodes: [first] }) =>
    route === "name" && first?.fault === "cutOff" && first.hasLateReset,

  // Callers that know the leader give up near the time of a commit.
  ({ route, release, clients, episodes: [first] }) =>
    route === "endpoints" &&
    release === "current" &&
    first?.fault === "slowCommits" &&
    clients.some(({ platform, timeoutMs }) => platform !== "grpc" && timeoutMs === first.commitMs),
];

function drawUntil(random: Prng, isWanted: (scenario: Scenario) => boolean): Scenario {
  for (;;) {
    const scenario = drawScenario(random);
    if (isWanted(scenario)) return scenario;
  }
}

/** Only a caller's timeout shows these faults, and a login has the default timeout. */
const hasShortTimeouts = ({ route, needsLogin, clients }: Scenario): boolean =>
  route === "endpoints" &&
  !needsLogin &&
  clients.every(
    ({ timeoutMs = 0, streamingMs }) => [1_000, 2_000].includes(timeoutMs) && !streamingMs,
  );

function withFault(scenario: Scenario, fault: Fault, activities: readonly Activity[]): Scenario {
  const first = scenario.episodes[0] as Episode;
  return {
    ...scenario,
    clients: scenario.clients.map((client) => ({ ...client, activities })),
    episodes: [{ ...first, fault, victim: 0, isLong: true, hasLateReset: false }],
  };
}

/** The proxy closes the connection at the requests for IDs, and at the probes of a quiet member. */
function drawNarrowProxy(random: Prng): Scenario {
  // Behind it, a client learns neither a history ID nor that a disk is full.
  const scenario = drawUntil(
    random,
    (one) => one.proxy !== undefined && !one.isOtherClusterAlike && !/diskFull/.test(listAll(one)),
  );
  const services = ["KV/", "Watch/", "Lease/", "Auth/Authenticate"];
  return { ...scenario, proxy: { deadStatus: 503, filter: "closes", services } };
}

/** On a slow network, the outage could begin before a client has learned its lineage. */
function drawStrayOutage(random: Prng): Scenario {
  const hasLineage = (one: Scenario): boolean =>
    one.release === "current" && !one.isOtherClusterAlike && !one.isOtherClusterAnonymous;
  const scenario = drawUntil(random, (one) => one.hasStrayMember && hasLineage(one) && isFast(one));

  const first = scenario.episodes[0] as Episode;
  const episodes: Episode[] = [{ ...first, fault: "outage", isLong: true }];
  return { ...scenario, isOtherClusterUnrelated: true, episodes };
}

/**
 * Of twenty seeds, four have one of the situations, two a fault that needs certain programs, and one
 * a special route.
 */
export function drawScenarioOfSeed(seed: number, random: Prng): Scenario {
  if (seed % 40 === 9) return drawNarrowProxy(random);
  if (seed % 40 === 29) return drawStrayOutage(random);
  if (seed % 20 === 6) {
    return withFault(drawUntil(random, hasShortTimeouts), "stuck", ["reading", "writing"]);
  }
  if (seed % 20 === 16) {
    return withFault(drawUntil(random, hasShortTimeouts), "slowLeaderLink", ["listing"]);
  }

  const isWanted = seed % 5 === 0 ? situations[(seed / 5) % situations.length] : undefined;
  const scenario = drawUntil(random, isWanted ?? (() => true));
  const retires = scenario.proxy !== undefined && seed % 3 === 1;
  const proxy = retires ? { ...scenario.proxy, requestsMax: 25 } : scenario.proxy;
  return { ...scenario, proxy, isRestoredFileOlder: seed % 3 === 0 };
}
