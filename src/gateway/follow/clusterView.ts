// The decisions of `gateway start --follow`: which endpoints to observe, which to prefer, and whose
// connections to close. It does no I/O, and its only clock is the count of its ticks. A pause of the
// gateway is therefore no time at all.
//
// Connections are closed only on this evidence, in this order:
// 1. Their member shows a sign that it cannot serve.
// 2. Another member passes a quorum check.
// 3. After the time that `Patience` allows, a member passes a new quorum check, and the first one
//    still shows a sign.
import { type ClusterIds, differ, idsText } from "../../protocol/clusterIds.ts";
import { namesOwnHost, type Upstream } from "../upstreams.ts";
import {
  type AdvertisedUrl,
  advertises,
  mayListenAt,
  selectAdvertisedUrls,
} from "./advertisedUrls.ts";
import { ClusterChoice } from "./clusterChoice.ts";
import { EndpointState } from "./endpointState.ts";
import type { CheckKind, CheckResult, ListedMember, Observation } from "./observations.ts";
import { Patience } from "./patience.ts";

export const tickMs = 100;
/** The intervals of the checks while no member is suspect. Otherwise, they are one tick. */
const checkTicks: Readonly<Record<CheckKind, number>> = { local: 2, quorum: 10 };
/** A member that runs completes or rejects any request within seven seconds. */
export const stalledTicks = 70;
/** Clients wait at most this long for the first observations. */
export const startTicksMax = 15;
/** A shorter time without a member that serves is an election, and is not logged. */
const outageTicksMin = 30;
/** Each URL costs a connection, and a cluster has far fewer. */
const learnedUrlsMax = 64;

/** None of these methods may call the view before it returns. */
export interface ViewPorts {
  observe(upstream: Upstream, options: Pick<EndpointState, "isGiven" | "needsHistory">): void;
  stopObserving(upstream: Upstream): void;
  check(upstream: Upstream, kind: CheckKind): void;
  isOnThisHost(upstream: Upstream): boolean;

  countConnections(upstream: Upstream): number;
  /** The bytes that the open connections have received from the endpoint. */
  countForwardedBytes(upstream: Upstream): number;
  closeConnections(upstream: Upstream): void;
  log(message: string): void;
}

export const endpointStates = ["serving", "suspect", "unobserved", "failed", "unused"] as const;

/** An endpoint about which nothing is known is better than one that has shown a fault. */
const preferences = ["serves", "unknown", "rejects", "failed"] as const;

export interface EndpointView {
  readonly upstream: Upstream;
  readonly isGiven: boolean;
  /** The member that was last reached there, or "". */
  readonly memberId: string;
  readonly state: (typeof endpointStates)[number];
}

interface Sign {
  readonly reason: string;
  /** The member's state at this time or later is the evidence. */
  readonly tick: number;
}

export class ClusterView {
  readonly #ports: ViewPorts;
  readonly #given: readonly Upstream[];
  /** The given endpoints come first. Of two for the same member, the earlier one is used. */
  readonly #endpoints = new Map<Upstream, EndpointState>();
  readonly #choice = new ClusterChoice();
  readonly #patience = new Patience();
  #nowTick = 0;
  #hasStarted = false;

  /** The latest list that a quorum has confirmed, and when it was requested. */
  #membership: { readonly members: readonly ListedMember[]; readonly tick: number } | undefined;
  #advertised: readonly AdvertisedUrl[] = [];
  /**
   * Whether a given endpoint has proven, or suggested, that the cluster is on this host. This
   * remains valid after the member at that endpoint has been replaced.
   */
  #isClusterLocal = false;
  #mayBeLocal = false;
  /** The cluster that these four fields describe. */
  #listedCluster: ClusterIds | undefined;

  #lastServingTick = 0;
  /** The kind of the last message about each subject, so that no decision is logged twice. */
  readonly #logged = new Map<EndpointState | "cluster" | "service" | "limit", string>();

  constructor(given: readonly Upstream[], ports: ViewPorts) {
    this.#ports = ports;
    this.#given = given;
    for (const upstream of given) this.#add(new EndpointState(upstream));
  }

  /** Whether the given endpoints have been examined, or the time for that has passed. */
  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  describe(): readonly EndpointView[] {
    return this.#all().map((endpoint) => ({
      upstream: endpoint.upstream,
      isGiven: endpoint.isGiven,
      memberId: endpoint.ids?.memberId ?? "",
      state: this.#stateOf(endpoint),
    }));
  }

  /** The endpoints for new connections. Those with lower numbers are tried first. */
  rank(): ReadonlyMap<Upstream, number> {
    const ranks = new Map<Upstream, number>();
    for (const endpoint of this.#all()) {
      const preference = this.#findPreference(endpoint);
      if (preference !== undefined) ranks.set(endpoint.upstream, preferences.indexOf(preference));
    }
    return ranks;
  }

  /** Whether a new client may be served. A gateway that cannot tell forwards, and so is ready. */
  get isReady(): boolean {
    if (!this.#hasStarted) return false;
    if (this.#choice.doubt !== undefined) return true;
    return this.#all().some((endpoint) => {
      const isUsedBlindly = endpoint.isUnobservable && this.#stateOf(endpoint) !== "unused";
      const servesReads = endpoint.hasLeader && endpoint.checks.quorum.servesReads;
      return isUsedBlindly || (servesReads && this.#isMember(endpoint)) || this.#serves(endpoint);
    });
  }

  tick(): void {
    this.#nowTick++;
    this.#decide();
  }

  onObservation(upstream: Upstream, observation: Observation): void {
    const endpoint = this.#endpoints.get(upstream);
    if (endpoint === undefined) return;

    switch (observation.event) {
      case "identified":
        // The response to a check on the previous connection would have been at least this late.
        this.#recordDelay(endpoint, "local");
        endpoint.onIdentified(observation.ids);
        break;
      case "disconnected":
        endpoint.onDisconnected(observation.cause);
        break;
      case "silent":
        endpoint.isSilent = true;
        endpoint.forwardedBytes = this.#ports.countForwardedBytes(upstream);
        break;
      case "checked":
        this.#onChecked(endpoint, observation.kind, observation.result);
        break;
      case "listed":
        this.#onUnconfirmedList(endpoint, observation.members);
        break;
    }
    this.#decide();
  }

  #all(): readonly EndpointState[] {
    return [...this.#endpoints.values()];
  }

  #add(endpoint: EndpointState): void {
    this.#endpoints.set(endpoint.upstream, endpoint);
    this.#ports.observe(endpoint.upstream, endpoint);
  }

  #onChecked(endpoint: EndpointState, kind: CheckKind, result: CheckResult): void {
    const nowTick = this.#nowTick;
    const { sentTick, waitingTerm } = endpoint.checks[kind];
    const hasPassed = result.outcome === "passed";

    // A quorum check that has waited for an election says nothing about the load.
    const isDelay =
      kind === "local"
        ? result.outcome !== "inconclusive"
        : hasPassed && result.term === waitingTerm;
    if (isDelay) this.#recordDelay(endpoint, kind);
    if (hasPassed && !endpoint.hasFailed) {
      this.#patience.onLeaderFound(nowTick - (endpoint.leaderlessSinceTick ?? nowTick), nowTick);
    }

    endpoint.onResult(kind, result, nowTick);
    if (kind !== "quorum" || !hasPassed || !this.#isMember(endpoint)) return;

    for (const other of this.#all()) {
      if (other.isConnected && this.#choice.excludes(other)) other.isProvenForeign = true;
    }
    if (sentTick >= (this.#membership?.tick ?? 0)) {
      this.#membership = { members: result.members, tick: sentTick };
      this.#advertised = this.#selectUrls(result.members);
    }
  }

  #recordDelay(endpoint: EndpointState, kind: CheckKind): void {
    // The first check includes the login.
    if (endpoint.hasFailed || endpoint.checks.local.resultTick === undefined) return;
    this.#patience.onResponse(endpoint.checks[kind].waitedTicks(this.#nowTick), this.#nowTick);
  }

  /** The only member that the gateway knows may be cut off from a majority that it has never seen. */
  #onUnconfirmedList(endpoint: EndpointState, members: readonly ListedMember[]): void {
    if (!this.#isMember(endpoint)) return;

    const further = this.#selectUrls(members).filter(
      (url) => !this.#advertised.some(({ upstream }) => upstream.name === url.upstream.name),
    );
    this.#advertised = [...this.#advertised, ...further];
  }

  #recordLocality(members: readonly ListedMember[]): void {
    const local = this.#all().filter(
      (one) => one.isGiven && this.#isMember(one) && this.#ports.isOnThisHost(one.upstream),
    );
    // A local port may be forwarded to another host, so the member there must also advertise it.
    this.#isClusterLocal ||= local.some((endpoint) =>
      members.some((member) => advertises(member, endpoint)),
    );
    this.#mayBeLocal ||= local.some((endpoint) =>
      members.some((member) => mayListenAt(member, endpoint)),
    );
  }

  #selectUrls(members: readonly ListedMember[]): readonly AdvertisedUrl[] {
    this.#recordLocality(members);
    return selectAdvertisedUrls(members, this.#given).flatMap(({ memberId, upstream }) => {
      const isTrusted = this.#isClusterLocal || !namesOwnHost(upstream);
      return isTrusted || this.#mayBeLocal
        ? [{ memberId, upstream, needsHistory: !isTrusted }]
        : [];
    });
  }

  #decide(): void {
    this.#chooseCluster();
    this.#hasStarted ||= this.#nowTick >= startTicksMax || this.#all().every(this.#isExamined);
    if (this.#hasStarted) this.#updateLearnedEndpoints();

    const serving = this.#all().filter((endpoint) => this.#serves(endpoint));
    for (const endpoint of this.#all()) this.#evaluate(endpoint, serving);
    if (this.#hasStarted) this.#report(serving);

    // A suspect that has not failed yet, or that has connections again, needs a decision soon.
    const isUrgent = this.#all().some(({ suspectSinceTick }) => suspectSinceTick !== undefined);
    for (const endpoint of this.#all()) this.#sendChecks(endpoint, isUrgent);
  }

  readonly #isExamined = (endpoint: EndpointState): boolean =>
    endpoint.disconnection !== undefined ||
    (endpoint.isConnected && !this.#isMember(endpoint)) ||
    this.#serves(endpoint) ||
    this.#findSign(endpoint) !== undefined;

  #chooseCluster(): void {
    this.#choice.update(this.#all(), this.#membership?.members.length ?? 0, this.#nowTick);

    const { intended } = this.#choice;
    const listed = this.#listedCluster;
    this.#listedCluster = intended;
    if (intended !== undefined && listed !== undefined && !differ(intended, listed)) return;

    this.#membership = undefined;
    this.#advertised = [];
    this.#isClusterLocal = false;
    this.#mayBeLocal = false;
  }

  /** Whether the endpoint last led to the intended cluster, and to the member that advertises it. */
  #isMember(endpoint: EndpointState): boolean {
    const isAdvertiser = endpoint.isGiven || endpoint.ids?.memberId === endpoint.advertisedBy;
    return isAdvertiser && this.#choice.includes(endpoint);
  }

  /** Whether an earlier endpoint leads to the same member. */
  #isSpare(memberId: string | undefined, endpoint?: EndpointState): boolean {
    const first = this.#all().find(
      (one) =>
        one === endpoint || (one.responds && this.#isMember(one) && one.ids?.memberId === memberId),
    );
    return first !== endpoint;
  }

  #isAdvertised(endpoint: EndpointState): boolean {
    return this.#advertised.some((url) => isEndpointOf(url, endpoint));
  }

  #isNeeded(endpoint: EndpointState): boolean {
    if (endpoint.isGiven) return true;
    return this.#isAdvertised(endpoint) && !this.#isSpare(endpoint.advertisedBy, endpoint);
  }

  #updateLearnedEndpoints(): void {
    for (const endpoint of this.#all()) {
      const { upstream } = endpoint;
      // Its connections may still have to be closed.
      if (this.#isNeeded(endpoint) || this.#ports.countConnections(upstream) > 0) continue;

      if (this.#logged.has(endpoint)) {
        const reason = this.#isAdvertised(endpoint)
          ? "another endpoint leads to its member"
          : "no voter of the cluster advertises it";
        this.#ports.log(`leaving endpoint ${upstream.name}: ${reason}`);
      }
      this.#logged.delete(endpoint);
      this.#endpoints.delete(upstream);
      this.#ports.stopObserving(upstream);
    }

    for (const url of this.#advertised) {
      const isKnown = this.#all().some((endpoint) => isEndpointOf(url, endpoint));
      if (isKnown || this.#isSpare(url.memberId)) continue;

      if (this.#endpoints.size < this.#given.length + learnedUrlsMax) {
        this.#add(new EndpointState(url.upstream, url.memberId, url.needsHistory));
      } else {
        this.#logOnce("limit", "full", `ignoring advertised URLs beyond ${learnedUrlsMax}`);
      }
    }
  }

  /** Returns why the member may be unable to serve. */
  #findSign(endpoint: EndpointState): Sign | undefined {
    const tick = this.#nowTick;
    const { ids, checks } = endpoint;
    const { intended, doubt } = this.#choice;
    if (doubt !== undefined || intended === undefined) return undefined;

    if (ids !== undefined && this.#choice.excludes(endpoint)) {
      return { reason: `it leads to ${idsText(ids)} instead of ${idsText(intended)}`, tick };
    }
    if (endpoint.isSilent) return { reason: "it does not respond", tick };
    if (!endpoint.isConnected || !this.#isMember(endpoint)) return undefined;

    if (this.#membership?.members.every(({ id }) => id !== ids?.memberId)) {
      return { reason: "it is not in the member list", tick: this.#membership.tick };
    }

    for (const check of [checks.local, checks.quorum]) {
      const { rejection, resultTick = 0 } = check;
      if (check.waitedTicks(tick) >= stalledTicks) return { reason: "its requests time out", tick };
      if (rejection !== undefined) return { reason: rejection, tick: resultTick };
    }

    if (!this.#hasFormerLeader(endpoint)) return undefined;
    return { reason: "it has missed an election", tick: checks.local.resultTick ?? 0 };
  }

  /** A leader that is cut off takes longer to notice than the others take to replace it. */
  #hasFormerLeader(endpoint: EndpointState): boolean {
    if (!endpoint.hasLeader) return false;
    return this.#all().some(
      (other) =>
        other.term > endpoint.term &&
        other.hasLeader &&
        this.#isMember(other) &&
        !endpoint.checks.quorum.hasPassedSince(other.termTick + 1),
    );
  }

  #serves(endpoint: EndpointState): boolean {
    const hasPassed = endpoint.hasLeader && endpoint.checks.quorum.hasPassed;
    return hasPassed && this.#isMember(endpoint) && this.#findSign(endpoint) === undefined;
  }

  #evaluate(endpoint: EndpointState, serving: readonly EndpointState[]): void {
    const nowTick = this.#nowTick;
    const sign = this.#findSign(endpoint);
    const isDecided = endpoint.hasFailed && this.#ports.countConnections(endpoint.upstream) === 0;
    if (serving.includes(endpoint)) endpoint.hasFailed = false;

    if (sign === undefined || isDecided || this.#isHeardByClients(endpoint)) {
      endpoint.suspectSinceTick = undefined;
      endpoint.aloneSinceTick = undefined;
      return;
    }

    const anotherServesSince = (tick: number): boolean =>
      serving.some(({ checks }) => checks.quorum.hasPassedSince(tick));
    endpoint.suspectSinceTick ??= nowTick;
    if (!anotherServesSince(endpoint.suspectSinceTick)) {
      endpoint.aloneSinceTick = undefined;
      return;
    }

    endpoint.aloneSinceTick ??= nowTick;
    const dueTick = endpoint.aloneSinceTick + this.#patience.ticks(nowTick);
    if (sign.tick >= dueTick && anotherServesSince(dueTick)) this.#fail(endpoint, sign.reason);
  }

  /** Only the gateway's own connection is silent if clients still receive data from the member. */
  #isHeardByClients(endpoint: EndpointState): boolean {
    if (!endpoint.isSilent) return false;

    const previous = endpoint.forwardedBytes;
    endpoint.forwardedBytes = this.#ports.countForwardedBytes(endpoint.upstream);
    return endpoint.forwardedBytes > previous;
  }

  #fail(endpoint: EndpointState, reason: string): void {
    const { upstream } = endpoint;
    const count = this.#ports.countConnections(upstream);
    endpoint.hasFailed = true;
    endpoint.suspectSinceTick = undefined;
    endpoint.aloneSinceTick = undefined;
    this.#ports.closeConnections(upstream);

    const closing = count === 1 ? "1 connection" : `${count} connections`;
    const message = `endpoint ${upstream.name} cannot serve, while another can: ${reason}`;
    this.#logOnce(endpoint, "failed", count === 0 ? message : `${message}; closing ${closing}`);
  }

  #stateOf(endpoint: EndpointState): EndpointView["state"] {
    const { isGiven, isConnected, disconnection } = endpoint;
    if (this.#choice.doubt !== undefined) return isGiven ? "unobserved" : "unused";
    if (this.#choice.excludes(endpoint) || !this.#isNeeded(endpoint)) return "unused";
    // Another server may take the port of an advertised URL at any time.
    if (!isGiven && !(isConnected && this.#isMember(endpoint))) return "unused";

    if (endpoint.isUnobservable) return "unobserved";
    if (endpoint.hasFailed || endpoint.isSilent || disconnection !== undefined) return "failed";
    if (!isConnected) return "unobserved";

    return this.#serves(endpoint) && !this.#isLate(endpoint) ? "serving" : "suspect";
  }

  #isLate({ checks }: EndpointState): boolean {
    return checks.local.waitedTicks(this.#nowTick) > this.#patience.ticks(this.#nowTick);
  }

  #findPreference(endpoint: EndpointState): (typeof preferences)[number] | undefined {
    switch (this.#stateOf(endpoint)) {
      case "serving":
        return "serves";
      case "unobserved":
        return "unknown";
      case "suspect":
        return this.#isLate(endpoint) || this.#findSign(endpoint) ? "rejects" : "unknown";
      case "failed":
        return "failed";
      case "unused":
        return undefined;
    }
  }

  #sendChecks(endpoint: EndpointState, isUrgent: boolean): void {
    // A check may send the password, which is only for the intended cluster.
    if (!endpoint.isConnected || !this.#isMember(endpoint)) return;

    // A member that is cut off leaves a quorum check unanswered before it reports no leader.
    const isQuorumLate =
      !endpoint.hasFailed && endpoint.checks.quorum.waitedTicks(this.#nowTick) > 0;

    for (const kind of ["local", "quorum"] as const) {
      const check = endpoint.checks[kind];
      if (check.isPending || (kind === "quorum" && !endpoint.hasLeader)) continue;

      const isSettled = check.hasPassed || (endpoint.hasFailed && check.rejection !== undefined);
      const intervalTicks = isSettled && !isUrgent && !isQuorumLate ? checkTicks[kind] : 1;
      if (this.#nowTick - check.sentTick < intervalTicks) continue;

      endpoint.onSent(kind, this.#nowTick);
      this.#ports.check(endpoint.upstream, kind);
    }
  }

  #report(serving: readonly EndpointState[]): void {
    const { intended, doubt } = this.#choice;
    if (doubt !== undefined) {
      const message = `cannot tell which cluster is meant, and keeps to the given endpoints`;
      this.#logOnce("cluster", "doubt", `the gateway ${message}: ${doubt}`);
    } else if (intended !== undefined && serving.length > 0) {
      this.#logOnce("cluster", idsText(intended), `following the members of ${idsText(intended)}`);
    }

    for (const endpoint of this.#all()) this.#reportEndpoint(endpoint, serving.includes(endpoint));

    if (this.isReady) {
      this.#lastServingTick = this.#nowTick;
      if (this.#logged.delete("service") && serving.length > 0) {
        this.#ports.log("the cluster serves again");
      }
    } else if (this.#nowTick - this.#lastServingTick >= outageTicksMin) {
      this.#logOnce("service", "outage", "no member can serve, so all connections stay open");
    }
  }

  #reportEndpoint(endpoint: EndpointState, serves: boolean): void {
    const { upstream, isGiven, ids, disconnection } = endpoint;
    const subject = `${isGiven ? "endpoint" : "the advertised URL"} ${upstream.name}`;

    if (serves && this.#logged.has(endpoint) && isGiven) {
      this.#logOnce(endpoint, "serving", `${subject} serves again`);
    } else if (serves && !isGiven && this.#isNeeded(endpoint)) {
      const message = `using endpoint ${upstream.name}: member ${ids?.memberId} serves there`;
      this.#logOnce(endpoint, "serving", message);
    } else if (disconnection !== undefined && endpoint.isUnobservable) {
      const effect = isGiven ? "forwarding to it without checks" : "not using it";
      const message = `cannot observe ${subject}, ${effect}: ${disconnection.reason}`;
      this.#logOnce(endpoint, `unobservable: ${disconnection.reason}`, message);
    } else if (disconnection !== undefined && !endpoint.hasFailed) {
      this.#logOnce(endpoint, "unreachable", `cannot reach ${subject}: ${disconnection.reason}`);
    } else if (
      endpoint.isConnected &&
      this.#choice.includes(endpoint) &&
      !this.#isMember(endpoint)
    ) {
      const found = `member ${ids?.memberId} instead of ${endpoint.advertisedBy}`;
      this.#logOnce(endpoint, "other member", `not using ${subject}: it leads to ${found}`);
    } else if (endpoint.isConnected && this.#choice.excludes(endpoint)) {
      const reason = this.#findSign(endpoint)?.reason;
      if (reason !== undefined) {
        this.#logOnce(endpoint, "failed", `not using ${subject}: ${reason}`);
      }
    }
  }

  #logOnce(
    subject: EndpointState | "cluster" | "service" | "limit",
    kind: string,
    message: string,
  ): void {
    if (this.#logged.get(subject) === kind) return;
    this.#logged.set(subject, kind);
    this.#ports.log(message);
  }
}

const isEndpointOf = (url: AdvertisedUrl, endpoint: EndpointState): boolean =>
  url.memberId === endpoint.advertisedBy && url.upstream.name === endpoint.upstream.name;
