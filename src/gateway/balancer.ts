// Connects each client of the gateway to a reachable endpoint, in rotation.
import type { Duplex } from "node:stream";
import { errorMessage } from "../base/builtins.ts";
import { RepeatedWarning } from "../telemetry/repeatedWarning.ts";
import type { Upstream } from "./upstreams.ts";

/**
 * After this time without a response, the next endpoint is tried in parallel. A host that drops
 * packets must not use up the client's own timeout, which is two seconds in etcdctl.
 */
export const nextAttemptMs = 500;

export interface BalancerOptions {
  readonly upstreams: readonly Upstream[];
  /** For this time after a failure, an endpoint is tried only after the others. */
  readonly retryDelayMs: number;
  readonly dial: (upstream: Upstream, signal: AbortSignal) => Promise<Duplex>;
  readonly log: (message: string) => void;
}

export interface Connection {
  readonly upstream: Upstream;
  readonly stream: Duplex;
}

interface Outage {
  readonly lastFailureMs: number;
  readonly warning: RepeatedWarning;
}

export class Balancer {
  readonly #options: BalancerOptions;
  /** The endpoint that was least recently the first choice comes first. */
  readonly #rotation: Set<Upstream>;
  readonly #outages = new Map<Upstream, Outage>();
  #ranks: ReadonlyMap<Upstream, number> = new Map();

  constructor(options: BalancerOptions) {
    this.#options = options;
    this.#rotation = new Set(options.upstreams);
  }

  /** Replaces the endpoints. A lower rank is tried first, whatever its failures and priority. */
  setRanks(ranks: ReadonlyMap<Upstream, number>): void {
    for (const upstream of this.#rotation) {
      if (ranks.has(upstream)) continue;
      this.#rotation.delete(upstream);
      this.#outages.delete(upstream);
    }

    for (const [upstream, rank] of ranks) {
      this.#rotation.add(upstream);
      // A member that is known to serve again need not wait for the retry delay.
      if (rank === 0 && this.#ranks.get(upstream) !== 0) this.#outages.delete(upstream);
    }
    this.#ranks = ranks;
  }

  /** @returns undefined if every endpoint has failed, including those that had failed before. */
  connect(): Promise<Connection | undefined> {
    const untried = this.#chooseOrder();
    const pending = new Map<Upstream, AbortController>();
    let timer: NodeJS.Timeout | undefined;

    return new Promise((resolve) => {
      const tryNext = async (): Promise<void> => {
        clearTimeout(timer);
        const upstream = untried.shift();
        if (upstream === undefined) {
          if (pending.size === 0) resolve(undefined);
          return;
        }

        const attempt = new AbortController();
        pending.set(upstream, attempt);
        timer = setTimeout(tryNext, nextAttemptMs);
        const stream = await this.#dial(upstream, attempt.signal);

        if (attempt.signal.aborted) {
          stream?.destroy();
        } else if (stream === undefined) {
          pending.delete(upstream);
          await tryNext();
        } else {
          clearTimeout(timer);
          this.#cancelOthers(pending, upstream);
          resolve({ upstream, stream });
        }
      };
      void tryNext();
    });
  }

  onFailure(upstream: Upstream, reason: string): void {
    const warning = this.#outages.get(upstream)?.warning ?? new RepeatedWarning(this.#options.log);
    this.#outages.set(upstream, { lastFailureMs: performance.now(), warning });
    warning.failed(`endpoint ${upstream.name} has failed: ${reason}`);
  }

  /**
   * Only a response ends an outage, since the kernel also accepts connections for a hung member.
   */
  onResponse(upstream: Upstream): void {
    if (this.#outages.delete(upstream)) {
      this.#options.log(`endpoint ${upstream.name} responds again`);
    }
  }

  #chooseOrder(): Upstream[] {
    const sinceMs = performance.now() - this.#options.retryDelayMs;
    // Failures before the delay all count alike. Among later ones, the oldest is retried first.
    const failureMs = (upstream: Upstream): number =>
      Math.max(sinceMs, this.#outages.get(upstream)?.lastFailureMs ?? sinceMs);
    const rankOf = (upstream: Upstream): number => this.#ranks.get(upstream) ?? 0;
    const order = [...this.#rotation].sort(
      (a, b) => rankOf(a) - rankOf(b) || failureMs(a) - failureMs(b) || a.priority - b.priority,
    );

    const [first] = order;
    if (first !== undefined) {
      this.#rotation.delete(first);
      this.#rotation.add(first);
    }
    return order;
  }

  async #dial(upstream: Upstream, signal: AbortSignal): Promise<Duplex | undefined> {
    try {
      return await this.#options.dial(upstream, signal);
    } catch (error) {
      if (!signal.aborted) this.onFailure(upstream, errorMessage(error));
      return undefined;
    }
  }

  /** The attempts that began before the winner's count as failed. */
  #cancelOthers(pending: ReadonlyMap<Upstream, AbortController>, winner: Upstream): void {
    let isEarlier = true;
    for (const [upstream, attempt] of pending) {
      if (upstream === winner) {
        isEarlier = false;
        continue;
      }

      attempt.abort();
      if (isEarlier) this.onFailure(upstream, `no connection within ${nextAttemptMs} ms`);
    }
  }
}
