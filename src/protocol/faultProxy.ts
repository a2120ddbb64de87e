// What the main thread and a member share about a client proxy (see cluster/faults/clientProxy.ts).
import type { LinkConditions } from "./linkConditions.ts";

export interface ProxyConditions {
  readonly isIsolated: boolean;
  readonly delay: LinkConditions | undefined;
}

/** Each array has one element, in shared memory. */
export interface ProxyCounters {
  /** Responses that are still to be lost. All members share it, so only one of them loses each. */
  readonly pendingLosses: Int32Array;
  /** Open connections at this member. */
  readonly connections: Int32Array;
}

export type ProxyCommand =
  /** The member responds with "proxyBound". Port 0 selects a free one. */
  | { readonly kind: "open"; readonly port: number; readonly counters: ProxyCounters }
  | {
      readonly kind: "update";
      readonly conditions: ProxyConditions;
      /** The proxy's client URL for each member, by ID. */
      readonly urls: ReadonlyMap<bigint, string>;
    }
  | { readonly kind: "reset" | "close" };

export type ProxyBinding = { readonly port: number } | { readonly error: string };
