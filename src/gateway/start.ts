// Starts a gateway with all its parts, for `gateway start` and `dev --gateway`.
import { openFilesMax } from "../base/system.ts";
import type { Address } from "../net/address.ts";
import type { ProxyRules } from "../net/proxyRules.ts";
import { ClusterTracker } from "./follow/clusterTracker.ts";
import type { Access } from "./follow/memberSession.ts";
import { Gateway } from "./gateway.ts";
import type { Listeners } from "./listeners.ts";
import { metricsConnectionsMax, serveMetrics } from "./metrics.ts";
import { rejectLoops, type Upstream } from "./upstreams.ts";

/** File descriptors for the gateway's own connections to the members. */
const observerFiles = 32;

export interface StartOptions {
  readonly address: Address;
  readonly upstreams: readonly Upstream[];
  readonly retryDelayMs: number;
  readonly proxy?: ProxyRules | undefined;
  /** With it, the gateway observes the members. */
  readonly follow?: Access | undefined;
  readonly metricsAddresses?: readonly Address[];
  readonly log: (message: string) => void;
}

export interface RunningGateway {
  readonly port: number;
  readonly metricsPorts: readonly number[];
  /** Stops listening and observing. The clients' connections end with their members. */
  close(): void;
}

/**
 * Resolves when it forwards.
 * @throws {StartError | ConfigError}
 */
export async function startGateway(options: StartOptions): Promise<RunningGateway> {
  const { upstreams, retryDelayMs, proxy, follow, metricsAddresses = [], log } = options;

  let filesMax = openFilesMax();
  if (follow !== undefined) filesMax -= observerFiles;
  if (metricsAddresses.length > 0) filesMax -= metricsConnectionsMax;
  const awaitsRanks = follow !== undefined;
  const gateway = new Gateway({ upstreams, retryDelayMs, proxy, filesMax, awaitsRanks, log });

  const bound = await gateway.listen(options.address);
  let tracker: ClusterTracker | undefined;
  let metrics: readonly Listeners[] = [];
  const close = (): void => {
    for (const listeners of [bound, ...metrics]) listeners.close();
    tracker?.close();
  };

  try {
    const listeners = bound.addresses;
    for (const listener of listeners) await rejectLoops(upstreams, listener);

    if (follow !== undefined) {
      tracker = new ClusterTracker(gateway, {
        upstreams,
        access: { ...follow, proxy },
        listeners,
        log,
      });
    }
    metrics = await serveMetrics(metricsAddresses, { gateway, view: tracker?.view });
    await tracker?.started;
  } catch (error) {
    close();
    throw error;
  }
  return { port: bound.port, metricsPorts: metrics.map(({ port }) => port), close };
}
