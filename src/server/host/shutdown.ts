// Stops a running member in order: it transfers the leadership, finishes the open requests, ends
// the calls that wait for a lock, relays until the other voters can continue without it, and waits
// until clients have read their responses.

import type { MemberId } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";
import type { MemberTiming } from "../../member/events.ts";
import type { Member } from "../../member/member.ts";
import { listVoterIds } from "../../member/membership/memberInfo.ts";
import type { PeerLink } from "../../member/peer/link.ts";
import { areMajority } from "../../raft/quorum.ts";
import type { HostResources } from "./resources.ts";
import { drainMsMax, endWaitersMsMax, handOverMsMax, relayMsMax } from "./shutdownLimits.ts";
import type { RunningMember } from "./startup.ts";

/**
 * Connections that stay open, such as those of watches, are closed after this time without output.
 */
export const graceMs = 500;
/** Time for requests that clients sent before they learned of the shutdown. */
const inTransitMs = 150;
const pollMs = 10;
/** A shorter wait for the peers is not logged, since it only confirms that they are linked. */
const quietRelayMs = 200;

export interface ShutdownClock extends Clock {
  sleep(ms: number): Promise<void>;
}

/** The parts of `HostResources` that a shutdown uses. */
interface Host extends Pick<HostResources, "log" | "post" | "flush"> {
  readonly data: { readonly settings: { readonly timing: MemberTiming } };
  readonly listener: Pick<HostResources["listener"], "close" | "output">;
  readonly embedded: Pick<HostResources["embedded"], "drain" | "hasOpenRequests">;
  readonly sockets: Pick<HostResources["sockets"], "goAway">;
  readonly pages: { readonly stats: { readonly hasOpenRequests: boolean } };
  readonly peers: Pick<HostResources["peers"], "relay"> & {
    readonly link: Pick<PeerLink, "connected">;
  };
}

/** The parts of `RunningMember` that a shutdown uses. */
interface Running extends Pick<RunningMember, "dashboard"> {
  readonly member: Pick<Member, "id" | "service" | "mayReachQuorum" | "handOver" | "handle">;
  readonly claims: Pick<RunningMember["claims"], "calls" | "isStopping" | "stop">;
}

export class Shutdown {
  readonly #host: Host;
  readonly #running: Running;
  readonly #clock: ShutdownClock;
  /** The deadline for open requests, which is set when the listener begins to close. */
  #deadlineMs: number | undefined;
  #hasClients = true;

  constructor(host: Host, running: Running, clock: ShutdownClock) {
    this.#host = host;
    this.#running = running;
    this.#clock = clock;
  }

  async stop({ handOver }: { readonly handOver: boolean }): Promise<void> {
    if (handOver) {
      const relayUntilMs = this.#clock.nowMs() + relayMsMax;
      this.#host.peers.relay?.prepareToStop();
      await this.#handOver();
      await this.drain();
      await this.#relayWhileNeeded(relayUntilMs);
    }

    this.#running.member.handle({ kind: "stop" });
    this.#host.flush();
    this.#host.sockets.goAway();
    this.#running.dashboard?.close();

    if (this.#deadlineMs === undefined) await this.#host.listener.close({ graceMs });
    else await this.#flushOutput(this.#deadlineMs + graceMs);
  }

  /** Stops accepting requests on every protocol, and waits for those in progress. */
  async drain(): Promise<void> {
    const { data, listener, embedded, pages, log } = this.#host;
    if (this.#deadlineMs !== undefined) return;

    const limitMs = drainMsMax(data.settings.timing);
    this.#deadlineMs = this.#clock.nowMs() + limitMs;
    void listener.close({ graceMs: limitMs + graceMs }).then(() => {
      this.#hasClients = false;
    });
    embedded.drain();

    const isBusy = (): boolean => pages.stats.hasOpenRequests || embedded.hasOpenRequests;
    const arrivedMs = this.#clock.nowMs() + inTransitMs;
    await this.#waitWhile(this.#deadlineMs, () => this.#clock.nowMs() < arrivedMs);
    await this.endWaiters();
    await this.#waitWhile(this.#deadlineMs, isBusy);

    if (this.#hasClients && isBusy()) {
      log.warn("shutdown timeout expired; cancelling open requests");
    }
  }

  /** Rejects waiting lock and campaign calls, and removes their keys while the member can write. */
  async endWaiters(): Promise<void> {
    const { claims, member } = this.#running;
    if (claims.isStopping) return;

    const deadlineMs = Math.min(
      this.#clock.nowMs() + endWaitersMsMax,
      this.#deadlineMs ?? Infinity,
    );
    claims.stop();
    while (claims.calls.size > 0 && member.mayReachQuorum && this.#clock.nowMs() < deadlineMs) {
      await this.#clock.sleep(pollMs);
    }

    if (claims.calls.size === 0) return;
    const message = "the keys of lock and campaign calls may remain until their leases expire";
    this.#host.log.warn(message, { calls: claims.calls.size });
  }

  /** Transfers the leadership. It ends early without a majority, which a successor would need. */
  async #handOver(): Promise<void> {
    const { member } = this.#running;
    const { link } = this.#host.peers;
    const deadlineMs = this.#clock.nowMs() + handOverMsMax;
    const hasMajority = (): boolean => {
      const voters = listVoterIds(member.service.members());
      return areMajority(
        voters.filter((id) => id === member.id || link.connected(id)),
        voters,
      );
    };

    const handedOver = new Promise<true>((resolve) => member.handOver(() => resolve(true)));
    do {
      if (await Promise.race([handedOver, this.#clock.sleep(pollMs)])) return;
    } while (hasMajority() && this.#clock.nowMs() < deadlineMs);
  }

  /** Continues to vote and to relay, without clients, while other voters need this relay. */
  async #relayWhileNeeded(deadlineMs: number): Promise<void> {
    const { log, post, sockets } = this.#host;
    const startMs = this.#clock.nowMs();
    const waitUntil = async (untilMs: number): Promise<string> => {
      while (this.#dependents.length > 0 && this.#clock.nowMs() < untilMs) {
        await this.#clock.sleep(pollMs);
      }
      return this.#dependents.map((id) => id.toString(16)).join();
    };

    if (this.#dependents.length === 0 || startMs >= deadlineMs) return;
    post({ kind: "stopDelayed", ms: deadlineMs - startMs + handOverMsMax });
    sockets.goAway();
    const members = await waitUntil(startMs + quietRelayMs);
    if (members === "") return;

    log.warn("delaying the shutdown: other voters reach a majority only through this member", {
      members,
      "max-wait": `${Math.round((deadlineMs - startMs) / 1_000)}s`,
    });
    const remaining = await waitUntil(deadlineMs);
    if (remaining === "") {
      log.info("continuing the shutdown: no voter needs this relay", {});
    } else {
      log.warn("stopping although other voters reach a majority only through this member", {
        members: remaining,
        hint: "check the name resolution and the network between the members",
      });
    }

    // This member may have been elected again meanwhile.
    await this.#handOver();
  }

  get #dependents(): readonly MemberId[] {
    return (
      this.#host.peers.relay?.dependents(listVoterIds(this.#running.member.service.members())) ?? []
    );
  }

  /** Waits while clients are still reading their responses. */
  #flushOutput(deadlineMs: number): Promise<void> {
    let written = -1;
    let activeMs = 0;
    return this.#waitWhile(deadlineMs, () => {
      const { bytes, isInTransit } = this.#host.listener.output;
      if (isInTransit || bytes > written) activeMs = this.#clock.nowMs();
      written = bytes;
      return this.#clock.nowMs() - activeMs < graceMs;
    });
  }

  async #waitWhile(deadlineMs: number, isBusy: () => boolean): Promise<void> {
    while (this.#hasClients && this.#clock.nowMs() < deadlineMs && isBusy()) {
      await this.#clock.sleep(pollMs);
    }
  }
}
