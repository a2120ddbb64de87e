import { setTimeout as sleep } from "node:timers/promises";
import type { EventLoop } from "./eventLoop.ts";
import { isEnvironmentError, messageOf } from "./failure.ts";
import { isPermanent } from "./permanent.ts";
import type { HostResources } from "./resources.ts";
import { drainMsMax, handOverMsMax } from "./shutdownLimits.ts";

/** Connections that stay open, such as those of watches, are closed after this time without output. */
const graceMs = 500;
/** Time for requests that clients sent before they learned of the shutdown. */
const inTransitMs = 150;
const pollMs = 10;

export class Shutdown {
  readonly #host: HostResources;
  readonly #loop: EventLoop;
  readonly #exit: (code: number) => void;
  #isStopping = false;
  #isClosed = false;
  /** Set once the listener is closing. */
  #deadlineMs: number | undefined;
  #hasClients = true;
  #isRemoved = false;

  constructor(host: HostResources, loop: EventLoop, exit: (code: number) => void) {
    this.#host = host;
    this.#loop = loop;
    this.#exit = exit;
  }

  get hasBegun(): boolean {
    return this.#isStopping || this.#isClosed;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Stops the member after an unexpected error, since its state can no longer be trusted. */
  crash(error: unknown): void {
    this.fail(error, { permanent: isPermanent(error, "run") });
  }

  /** Lets open calls finish, including the one that removed this member. */
  onRemoved(): void {
    if (this.#isClosed || this.#isRemoved) return;
    this.#isRemoved = true;
    const message = `${this.#host.data.name} was removed from the cluster`;
    this.#host.log.warn("member is stopping permanently", {
      why: message,
      // Entry scripts for etcd match this text.
      error: "the member has been permanently removed from the cluster",
    });
    this.#host.post({ kind: "fault", message, permanent: true, removed: true });
    void this.stop({ handOver: false });
  }

  fail(error: unknown, options: { permanent: boolean }): void {
    if (this.#isClosed) return;
    const message = messageOf(error, this.#host.data);
    // The main thread prints errors that the user has to fix outside of the server.
    const level = isEnvironmentError(error) ? "debug" : "error";
    this.#host.log[level]("member is stopping", { why: message });
    this.#host.post({ kind: "fault", message, permanent: options.permanent });
    this.close(1);
  }

  async stop({ handOver }: { readonly handOver: boolean }): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    if (handOver) {
      await this.#handOver();
      await this.drain();
    }
    this.#host.member?.handle({ kind: "stop" });
    this.#host.flush();
    this.#host.sockets.goAway();
    this.#host.dashboard?.close();
    if (this.#deadlineMs === undefined) await this.#host.listener.close({ graceMs });
    else await this.#flushOutput(this.#deadlineMs + graceMs);
    this.close(0);
  }

  /** Stops accepting requests on every protocol, and waits for those in progress. */
  async drain(): Promise<void> {
    const { data, member, listener, embedded, pages, log } = this.#host;
    if (member === undefined || this.#deadlineMs !== undefined) return;
    const limitMs = drainMsMax(data.timing);
    this.#deadlineMs = performance.now() + limitMs;
    void listener.close({ graceMs: limitMs + graceMs }).then(() => {
      this.#hasClients = false;
    });
    embedded.drain();
    const isBusy = (): boolean => pages.stats.hasOpenRequests || embedded.hasOpenRequests;
    const arrivedMs = performance.now() + inTransitMs;
    await this.#waitWhile(this.#deadlineMs, () => performance.now() < arrivedMs || isBusy());
    if (this.#hasClients && isBusy())
      log.warn("shutdown timeout expired; cancelling open requests");
  }

  #handOver(): Promise<void> {
    return new Promise((resolve) => {
      const { member } = this.#host;
      if (member === undefined) resolve();
      else member.handOver(resolve);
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

  // Ends like a crash, except that an LMDB batch on the pool must finish before the thread may end.
  close(code: number): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // From now on the thread ends by itself. Terminating it while it closes could end the whole
    // process.
    this.#host.gate.enter();
    this.#loop.stop();
    this.#host.stopIdleMemory?.();
    // If one of them throws, close the others all the same, and end the thread.
    this.#attempt(() => this.#host.peers.close());
    this.#attempt(() => this.#host.sockets.close());
    this.#attempt(() => this.#host.dashboard?.close());
    this.#attempt(() => this.#host.embedded.close());
    this.#attempt(() => this.#host.pages.close());
    this.#attempt(() => this.#host.raftLog?.close());
    const closed = [
      () => this.#host.logDisk?.settled(),
      () => this.#host.backend?.close(),
      () => this.#host.accessLog?.close(),
    ];
    const done = Promise.allSettled(closed.map((close) => this.#attempt(close)));
    done.then(() => this.#exit(code));
  }

  #attempt<T>(close: () => T): T | undefined {
    try {
      return close();
    } catch (error) {
      this.#host.log.error("failed to close a resource during shutdown", {
        why: messageOf(error, this.#host.data),
      });
      return undefined;
    }
  }
}
