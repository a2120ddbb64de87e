// What a seed consists of: the clients, their route, and the faults.
import { Prng } from "../../../src/base/prng.ts";
import type { Platform } from "./clientSide.ts";
import type { Condition, Release } from "./cluster.ts";

/** With `name`, one name has the address of each member. */
const routeKinds = ["endpoints", "name", "balancer", "gateway", "follow"] as const;
type RouteKind = (typeof routeKinds)[number];

export const activities = ["idle", "reading", "writing", "watching", "leasing"] as const;
export type Activity = (typeof activities)[number];

/**
 * - `replaced`: a member of another cluster takes the address.
 * - `alarm`: the whole cluster rejects puts.
 * - `reset`: all connections of clients are closed, as when a balancer restarts.
 */
type Fault = Exclude<Condition, "healthy"> | "none" | "replaced" | "alarm" | "reset";

/** These give no reason to close or dial a connection. */
export const harmlessFaults: readonly Fault[] = ["none", "slow", "alarm"];

export interface Network {
  readonly delayMs: number;
  readonly bytesPerMs: number;
  /** The route completes one handshake at a time, even one that the client has abandoned. */
  readonly handshakeMs: number;
  readonly hasLongMessages: boolean;
}

export interface Episode extends Network {
  readonly fault: Fault;
  readonly victim: number;
  readonly isLong: boolean;
  /** Whether all connections of clients are closed once they have left the faulty member. */
  readonly hasLateReset: boolean;
}

export interface Scenario {
  readonly release: Release;
  readonly needsLogin: boolean;
  readonly route: RouteKind;
  /** If each member has a proxy, the status with which it responds for a dead member. */
  readonly proxyStatus: number | undefined;
  /** Whether the balancer also leads to another cluster, once a fault has begun. */
  readonly hasStranger: boolean;
  /** Whether the other cluster differs only in its history. */
  readonly isStrangerAlike: boolean;
  readonly gatewayHasLogin: boolean;
  /** Whether the victim advertises localhost, where a copy of the cluster runs beside the gateway. */
  readonly advertisesLoopback: boolean;
  readonly platforms: readonly Platform[];
  readonly episodes: readonly Episode[];
}

/** With so many clients, a run has one long episode with slow handshakes. */
export const crowdSizeMin = 20;

export const pick = <T>(random: Prng, values: readonly T[]): T =>
  values[random.integer(values.length)] as T;

/** Unlike `Prng.fork`, it gives other numbers with each call. */
export const splitRandom = (random: Prng): Prng => new Prng(random.bits32());

/** Names what may explain the experience of a client in an episode. */
export function describeEpisode(
  scenario: Scenario,
  index: number,
): { readonly fault: string; readonly circumstances: readonly string[] } {
  const episode = scenario.episodes[index];
  const circumstances = [`route ${scenario.route}`, `members ${scenario.release}`];

  if (scenario.proxyStatus !== undefined) circumstances.push("proxies");
  if (scenario.needsLogin) circumstances.push("login");
  if (scenario.hasStranger) circumstances.push("stray member");
  if (scenario.platforms.length >= crowdSizeMin) circumstances.push("crowd");
  if (episode?.delayMs !== 1) circumstances.push("slow link");
  if (episode?.handshakeMs !== 0) circumstances.push("slow handshakes");
  if (episode?.hasLongMessages) circumstances.push("long messages");
  return { fault: `fault ${episode?.fault}`, circumstances };
}

export function drawScenario(random: Prng): Scenario {
  const release = pick<Release>(random, ["current", "current", "0.13.0", "etcd"]);
  const route = pick<RouteKind>(random, [...routeKinds, "balancer"]);
  const hasProxies = (route === "balancer" || route === "endpoints") && random.oneIn(3);
  const needsLogin = random.oneIn(3);

  const isCrowd = random.oneIn(25);
  const count = isCrowd ? crowdSizeMin + random.integer(201 - crowdSizeMin) : 1 + random.integer(4);
  const usable: readonly Platform[] =
    release === "etcd" || hasProxies ? ["grpc"] : ["node", "browser", "grpc"];

  const scenario = {
    release,
    needsLogin,
    route,
    proxyStatus: hasProxies ? pick(random, [502, 502, 503, 403, 404, 500]) : undefined,
    hasStranger: route === "balancer" && random.oneIn(3),
    // etcd has no history ID, and the WebSocket of 0.13.0 reports it only to users.
    isStrangerAlike:
      (release === "current" || (release === "0.13.0" && !needsLogin)) && random.oneIn(2),
    gatewayHasLogin: !needsLogin || random.oneIn(2),
    advertisesLoopback: route === "follow" && random.oneIn(4),
    platforms: Array.from({ length: count }, () => pick(random, usable)),
  };
  const episodeCount = isCrowd ? 1 : 1 + random.integer(2);
  const episodes = Array.from({ length: episodeCount }, () => drawEpisode(random, scenario));
  return { ...scenario, episodes };
}

function drawEpisode(random: Prng, scenario: Omit<Scenario, "episodes">): Episode {
  const { release, proxyStatus, platforms, route } = scenario;
  const faults: Fault[] = ["none", "alarm", "reset", "slow", "killed", "frozen", "cutOff"];
  faults.push("killed", "frozen", "cutOff");
  if (release !== "etcd") faults.push("repairing");
  // etcd exits on a full disk, and 0.13.0 does not report one to its clients.
  if (release === "current") faults.push("diskFull", "diskFullAndBehind");
  if (proxyStatus === undefined) faults.push("replaced");
  // A client that has closed a silent connection has only its memory of the cluster.
  if (scenario.hasStranger) faults.push("frozen", "frozen", "frozen", "frozen");
  // Only the gateway leaves a member that does not say that it cannot serve.
  if (route === "follow" && scenario.gatewayHasLogin) faults.push("behind");

  const isCrowd = platforms.length >= crowdSizeMin;
  const isLinkSlow = random.oneIn(4);
  const hasSlowHandshakes = isCrowd || random.oneIn(5);
  const fault = isCrowd && random.oneIn(3) ? "reset" : pick(random, faults);
  const isLong = isCrowd || !random.oneIn(4);
  return {
    fault,
    victim: scenario.advertisesLoopback ? 2 : random.integer(3),
    isLong,
    hasLateReset: isLong && !harmlessFaults.includes(fault) && fault !== "reset" && random.oneIn(3),
    delayMs: isLinkSlow ? pick(random, [20, 100, 300]) : 1,
    bytesPerMs: isLinkSlow ? pick(random, [50, 200]) : 100_000,
    handshakeMs: hasSlowHandshakes ? Math.min(600, random.integer(6_500) / platforms.length) : 0,
    hasLongMessages: !isCrowd && random.oneIn(isLinkSlow ? 2 : 10),
  };
}
