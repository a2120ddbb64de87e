// Stops a running member in order: it transfers the leadership, finishes the open requests, ends the
// calls that wait for a lock, and waits until clients have read their responses.

import { setTimeout as sleep } from "node:timers/promises";
import type { HostResources } from "./resources.ts";
import { drainMsMax, endWaitersMsMax, handOverMsMax } from "./shutdownLimits.ts";
import type { RunningMember } from "./startup.ts";

/** Connections that stay open, such as those of watches, are closed after this time without output. */
export const graceMs = 500;
/** Time for requests that clients sent before they learned of the shutdown. */
const inTransitMs = 150;
const pollMs = 10;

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
      await this.#handOver();
      await this.drain();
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

  #handOver(): Promise<void> {
    return new Promise((resolve) => {
      this.#running.member.handOver(resolve);
      setTimeout(resolve, handOverMsMax).unref();
    });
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
