// scale-leases, scale-expiry: memory per lease, and the speed of mass expiry.
import { LeaseId } from "../../src/base/brand.ts";
import { encodePutRequest } from "../../src/protocol/proto/encodeRequests.ts";
import {
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
} from "../../src/protocol/proto/leaseCodec.ts";
import { WatchFilter } from "../../src/protocol/proto/watch.ts";
import { timed } from "../experiment/experiment.ts";
import { restingMiB, until } from "../experiment/waiting.ts";
import type { Caller } from "../load/caller.ts";
import { callAll, keysUnder, paths, putRequest, writer } from "../load/requests.ts";
import { reserveLeases } from "../load/scope.ts";
import { growthFigures, type Measure, type ScaleRun } from "./scaleRun.ts";
import { watch } from "./watchers.ts";

/** Long enough to grant all leases and renew them together. */
const expiryTtlSec = 20;
const longTtlSec = 36_000;
/** In flight at once, because the window of a stream is narrow. */
const renewalsMax = 1_000;

/** Leases without keys that outlive the measurement. */
export const leaseMemory: Measure = async (run, { count, warmup }) => {
  const { experiment, target } = run;
  // Exclude one-time allocations.
  await grant(run, warmup, longTtlSec);
  const beforeMiB = await restingMiB(target);
  const grants = await timed(target, count, () => grant(run, count, longTtlSec));
  const memory = growthFigures(beforeMiB, await restingMiB(target), count);
  experiment.report(`${count} leases`, grants, { "grants per second": grants.perSec }, memory);
};

/** Each lease has one key, and all expire within a moment. */
export const leaseExpiry: Measure = async (scaleRun, { count, clients }) => {
  const { experiment, target, callers } = scaleRun;
  const prefix = `${target.scope.prefix}lease/`;
  const idOf = await grant(scaleRun, count, expiryTtlSec);
  const messageOf = (i: number): Uint8Array =>
    encodePutRequest(writer, putRequest(Buffer.from(prefix + i), Buffer.alloc(64, 7), idOf(i)));
  await callAll(callers, { path: paths.put, count, messageOf });
  const request = { ...keysUnder(prefix), filters: [WatchFilter.noPut] };
  const expired = await watch([callers[0]], 1, () => request);
  await renewAll(callers[0], count, idOf);
  const { run, outcome } = await experiment.during(
    target,
    { clients, keySpace: 1, valSize: 64 },
    async (time) => ({
      before: await time(() => until("a lease to expire", () => expired() > 0, 1)),
      during: await time(() => until("all leases to expire", () => expired() >= count, 1)),
    }),
  );
  const { seconds, perSec } = outcome.during;
  const figures = {
    "expiries per second": count / seconds,
    "puts per second before": outcome.before.perSec,
    "puts per second during": perSec,
    "p99 of puts, ms": run.latencyMs.p99,
  };
  experiment.report(`${count} leases`, run, figures, { "duration of the expiry, s": seconds });
};

/** @returns the ID of each lease. */
async function grant({ target, callers }: ScaleRun, count: number, ttlSec: number) {
  const first = reserveLeases(target.scope, count);
  const idOf = (i: number): LeaseId => LeaseId(first + BigInt(i));
  const messageOf = (i: number) => encodeLeaseGrantRequest(writer, { id: idOf(i), ttlSec });
  await callAll(callers, { path: paths.grant, count, messageOf });
  return idOf;
}

/** Uses one stream, so that all leases are renewed within a moment. */
function renewAll(caller: Caller, count: number, idOf: (i: number) => LeaseId): Promise<void> {
  return new Promise((resolve, reject) => {
    let [requested, renewed] = [0, 0];
    const sendRenewals = (): void => {
      for (; requested < count && requested - renewed < renewalsMax; requested++)
        stream.send(encodeLeaseIdRequest(writer, { id: idOf(requested) }));
    };
    const stream = caller.stream(paths.keepAlive, {
      onMessage: () => (++renewed === count ? resolve() : sendRenewals()),
      onEnd: (reason) => reject(new Error(`keep-alive: ${reason}`)),
    });
    sendRenewals();
    caller.flush();
  });
}
