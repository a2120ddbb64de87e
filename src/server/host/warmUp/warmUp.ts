// Has V8 compile the paths of puts and gets while a new member waits for its first client, by
// sending requests to a scratch cluster (src/docs/internals/runtime.md).
import { setTimeout as delay } from "node:timers/promises";
import type { MemberHost } from "../memberHost.ts";
import { ScratchCluster } from "./scratchCluster.ts";
import { type ScratchRequest, ScratchRequests } from "./scratchRequests.ts";

export interface WarmUpBounds {
  /** Time without a client before the warm-up begins. */
  readonly afterMs: number;
  readonly roundsMax: number;
  readonly msMax: number;
}

const defaultWarmUpBounds: WarmUpBounds = { afterMs: 1_000, roundsMax: 400, msMax: 6_000 };

/** Rounds have from one request to this many for each member, so that no turn is long. */
const requestsMax = 29;

/**
 * Ends at its bounds, or as soon as the real member has a client or applies a change.
 * @returns the number of requests that were served.
 */
export async function warmUp(
  real: Pick<MemberHost, "isInUse" | "revision" | "log">,
  { afterMs, roundsMax, msMax }: WarmUpBounds = defaultWarmUpBounds,
): Promise<number> {
  await delay(afterMs);
  if (real.isInUse) return 0;
  const { revision } = real;
  const isIdle = (): boolean => !real.isInUse && real.revision === revision;
  const beganMs = performance.now();
  const cluster = new ScratchCluster((reason) =>
    real.log.warn("the warm-up failed", { why: reason }),
  );
  const deadline = setTimeout(() => cluster.close(), msMax);
  const requests = new ScratchRequests();
  for (let round = 0; round < roundsMax && cluster.isOpen && isIdle(); round++) {
    const length = 1 + (round % requestsMax);
    const next = (): ScratchRequest => requestOf(requests, round);
    await Promise.all(cluster.callers.map((caller) => caller.call(Array.from({ length }, next))));
  }
  clearTimeout(deadline);
  cluster.close();
  const served = cluster.callers.reduce((sum, caller) => sum + caller.servedCalls, 0);
  real.log.debug("warmed up", { served, took: `${Math.round(performance.now() - beganMs)}ms` });
  return served;
}

/** Of eight rounds, four put, two get, one gets locally and one puts behind a comparison. */
function requestOf(requests: ScratchRequests, round: number): ScratchRequest {
  if (round % 2 === 0) return requests.put();
  if (round % 8 === 7) return requests.guardedPut();
  return requests.get({ serializable: round % 8 === 5 });
}
