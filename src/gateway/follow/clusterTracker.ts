// Connects the decisions of `ClusterView` to the network, the clock and the gateway.
import type { AddressInfo } from "node:net";
import type { Gateway } from "../gateway.ts";
import { isOnThisHost, rejectLoops, type Upstream } from "../upstreams.ts";
import { ClusterView, tickMs } from "./clusterView.ts";
import { EndpointObserver, type ObserverOptions } from "./endpointObserver.ts";
import type { Access } from "./memberSession.ts";

export interface ClusterTrackerOptions {
  readonly upstreams: readonly Upstream[];
  readonly access: Access;
  /** The gateway's own addresses, which a member may advertise. */
  readonly listeners: readonly AddressInfo[];
  readonly log: (message: string) => void;
}

export class ClusterTracker {
  readonly view: ClusterView;
  /** Resolves when the gateway has begun to forward. */
  readonly started: Promise<void>;

  readonly #gateway: Gateway;
  readonly #options: ClusterTrackerOptions;
  readonly #observers = new Map<Upstream, EndpointObserver>();
  readonly #timer: NodeJS.Timeout;
  #onStarted = (): void => {};

  constructor(gateway: Gateway, options: ClusterTrackerOptions) {
    this.#gateway = gateway;
    this.#options = options;
    this.started = new Promise((resolve) => {
      this.#onStarted = resolve;
    });

    const local = new Set(options.upstreams.filter(isOnThisHost));
    this.view = new ClusterView(options.upstreams, {
      observe: (upstream, endpoint) => this.#observe(upstream, endpoint),
      stopObserving: (upstream) => {
        this.#observers.get(upstream)?.close();
        this.#observers.delete(upstream);
      },
      check: (upstream, kind) => void this.#observers.get(upstream)?.check(kind),
      isOnThisHost: (upstream) => local.has(upstream),
      countConnections: (upstream) => gateway.countConnections(upstream),
      countForwardedBytes: (upstream) => gateway.countForwardedBytes(upstream),
      closeConnections: (upstream) => gateway.closeConnections(upstream),
      log: options.log,
    });

    this.#timer = setInterval(() => {
      this.view.tick();
      this.#route();
    }, tickMs);
  }

  close(): void {
    clearInterval(this.#timer);
    for (const observer of this.#observers.values()) observer.close();
    this.#observers.clear();
    this.#onStarted();
  }

  #observe(
    upstream: Upstream,
    { isGiven, needsHistory }: Pick<ObserverOptions, "isGiven" | "needsHistory">,
  ): void {
    const { access, listeners } = this.#options;
    const observer = new EndpointObserver(upstream, {
      access,
      isGiven,
      needsHistory,
      validate: async () => {
        if (isGiven) return;
        for (const listener of listeners) await rejectLoops([upstream], listener);
      },
      report: (observation) => {
        this.view.onObservation(upstream, observation);
        this.#route();
      },
    });
    this.#observers.set(upstream, observer);
  }

  #route(): void {
    if (!this.view.hasStarted) return;
    this.#gateway.setRanks(this.view.rank());
    this.#onStarted();
  }
}
