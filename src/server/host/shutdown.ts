// Stops a running member in order: it transfers the leadership, finishes the open requests, ends the
// calls that wait for a lock, relays until the other voters can continue without it, and waits until
// clients have read their responses.

import { setTimeout as sleep } from "node:timers/promises";
import type { MemberId } from "../../base/brand.ts";
import { isMajority, votersOf } from "../enrollment/tokenExchange.ts";
import type { HostResources } from "./resources.ts";
import { drainMsMax, endWaitersMsMax, handOverMsMax, relayMsMax } from "./shutdownLimits.ts";
import type { RunningMember } from "./startup.ts";

/** Connections that stay open, such as those of watches, are closed after this time without output. */
export const graceMs = 500;
/** Time for requests that clients sent before they learned of the shutdown. */
const inTransitMs = 150;
const pollMs = 10;
/** A shorter wait for the peers is not logged, since it only confirms that they are linked. */
const quietRelayMs = 200;

export class Shutdown {
  readonly #host: HostResources;
  readonly #running: RunningMember;
  /** Set once the listener is closing. */
  #deadlineMs: number | undefined;
  #hasClients = true;

  constructor(host: HostResources, running: RunningMember) {
    this.#host = host;
    this.#running = running;
  }

  async stop({ handOver }: { readonly handOver: boolean }): Promise<void> {
    if (handOver) {
      const relayUntilMs = performance.now() + relayMsMax;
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
    this.#deadlineMs = performance.now() + limitMs;
    void listener.close({ graceMs: limitMs + graceMs }).then(() => {
      this.#hasClients = false;
    });
    embedded.drain();
    const isBusy = (): boolean => pages.stats.hasOpenRequests || embedded.hasOpenRequests;
    const arrivedMs = performance.now() + inTransitMs;
    await this.#waitWhile(this.#deadlineMs, () => performance.now() < arrivedMs);
    await this.endWaiters();
    await this.#waitWhile(this.#deadlineMs, isBusy);
    if (this.#hasClients && isBusy())
      log.warn("shutdown timeout expired; cancelling open requests");
  }

  /** Rejects the calls that wait for a lock or an election, and removes their keys while it can write. */
  async endWaiters(): Promise<void> {
    const { claims, member } = this.#running;
    if (claims.isStopping) return;
    const deadlineMs = Math.min(performance.now() + endWaitersMsMax, this.#deadlineMs ?? Infinity);
    claims.stop();
    while (claims.calls.size > 0 && member.mayReachQuorum && performance.now() < deadlineMs)
      await sleep(pollMs);
    if (claims.calls.size === 0) return;
    const message = "the keys of lock and campaign calls may remain until their leases expire";
    this.#host.log.warn(message, { calls: claims.calls.size });
  }

  /** Ends early if the others are stopping too, since no successor can be elected without a majority. */
  #handOver(): Promise<void> {
    const { member } = this.#running;
    const { link } = this.#host.peers;
    const deadlineMs = performance.now() + handOverMsMax;
    let timer: NodeJS.Timeout | undefined;
    return new Promise<void>((resolve) => {
      timer = setInterval(() => {
        const voters = votersOf(member.service);
        const running = new Set(voters.filter((id) => id === member.id || link.connected(id)));
        if (!isMajority(voters, running) || performance.now() >= deadlineMs) resolve();
      }, pollMs);
      member.handOver(resolve);
    }).finally(() => clearInterval(timer));
  }

  /** Continues to vote and to relay, without clients, while other voters need this member as their relay. */
  async #relayWhileNeeded(deadlineMs: number): Promise<void> {
    const { log, post, sockets } = this.#host;
    const startMs = performance.now();
    const waitUntil = async (untilMs: number): Promise<string> => {
      while (this.#dependents.length > 0 && performance.now() < untilMs) await sleep(pollMs);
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
    if (remaining === "") log.info("continuing the shutdown: no voter needs this relay", {});
    else
      log.warn("stopping although other voters reach a majority only through this member", {
        members: remaining,
        hint: "check the name resolution and the network between the members",
      });
    // This member may have been elected again meanwhile.
    await this.#handOver();
  }

  get #dependents(): readonly MemberId[] {
    return this.#host.peers.relay?.dependents(votersOf(this.#running.member.service)) ?? [];
  }

  /** Waits while clients are still reading their responses. */
  #flushOutput(deadlineMs: number): Promise<void> {
    let written = -1;
    let activeMs = 0;
    return this.#waitWhile(deadlineMs, () => {
      const { bytes, isInTransit } = this.#host.listener.output;
      if (isInTransit || bytes > written) activeMs = performance.now();
      written = bytes;
      return performance.now() - activeMs < graceMs;
    });
  }

  async #waitWhile(deadlineMs: number, isBusy: () => boolean): Promise<void> {
    while (this.#hasClients && performance.now() < deadlineMs && isBusy()) await sleep(pollMs);
  }
}
