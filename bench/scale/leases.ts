// scale-leases, scale-expiry: memory per lease, and the speed of mass expiry.

import { leaseFootprint, times } from "../../src/admin/check/footprint.ts";
import type { LeaseId } from "../../src/base/brand.ts";
import { encodeLeaseIdRequest } from "../../src/protocol/proto/leaseCodec.ts";
import { WatchFilter } from "../../src/protocol/proto/watch.ts";
import { timed } from "../experiment/experiment.ts";
import { restingMiB, until } from "../experiment/waiting.ts";
import type { Caller } from "../load/caller.ts";
import { grantLease } from "../load/lease.ts";
import { footprintOfPuts } from "../load/manyKeys.ts";
import { callMethod, keysUnder, onCallers, paths, writer } from "../load/requests.ts";
import { growthFigures, type Measure } from "./scaleRun.ts";
import { watch } from "./watchers.ts";

/** This TTL is long enough to grant all leases and renew them together. */
const expiryTtlSec = 20;
/** The number of calls in flight on one connection. */
const callsMax = 256;
/** The renewals in flight are limited, because a stream's flow-control window is small. */
const renewalsMax = 1_000;

/** Measures leases that have no keys and outlive the measurement. */
export const leaseMemory: Measure = async ({ experiment, target, callers }, { count, warmup }) => {
  await target.admit?.({ footprint: times(count + warmup, leaseFootprint), isOpenEnded: false });
  const grant = (leases: number) =>
    onCallers(callers, leases, callsMax, (caller) => grantLease(caller, target.scope));

  // The warm-up keeps one-time allocations out of the measurement.
  await grant(warmup);
  const beforeMiB = await restingMiB(target);

  const grants = await timed(target, count, () => grant(count));
  const memory = growthFigures(beforeMiB, await restingMiB(target), count);
  experiment.report(`${count} leases`, grants, { "grants per second": grants.perSec }, memory);
};

/** Each lease has one key, and all expire within a moment. */
export const leaseExpiry: Measure = async ({ experiment, target, callers }, { count, clients }) => {
  const prefix = `${target.scope.prefix}lease/`;
  await target.admit?.({ footprint: footprintOfPuts(count, count, prefix), isOpenEnded: true });

  const ids: LeaseId[] = [];
  await onCallers(callers, count, callsMax, async (caller, i) => {
    const lease = await grantLease(caller, target.scope, expiryTtlSec);
    ids.push(lease);
    await callMethod(caller, paths.put, { key: prefix + i, value: Buffer.alloc(64, 7), lease });
  });

  const request = { ...keysUnder(prefix), filters: [WatchFilter.noPut] };
  const expired = await watch([callers[0]], 1, () => request);
  await renewAll(callers[0], ids);

  const load = { clients, keySpace: 1, valSize: 64 };
  const { run, outcome } = await experiment.during(target, load, async (time) => ({
    before: await time(() => until("a lease to expire", () => expired() > 0, 1)),
    during: await time(() => until("all leases to expire", () => expired() >= count, 1)),
  }));

  const { seconds, perSec } = outcome.during;
  const figures = {
    "expiries per second": count / seconds,
    "puts per second before": outcome.before.perSec,
    "puts per second during": perSec,
    "p99 of puts, ms": run.latencyMs.p99,
  };
  experiment.report(`${count} leases`, run, figures, { "duration of the expiry, s": seconds });
};

/** Uses one stream, so that all leases are renewed within a moment. */
function renewAll(caller: Caller, ids: readonly LeaseId[]): Promise<void> {
  return new Promise((resolve, reject) => {
    let renewed = 0;
    const renew = (id: LeaseId | undefined): void => {
      if (id) stream.send(encodeLeaseIdRequest(writer, { id }));
    };
    const stream = caller.stream(paths.keepAlive, {
      onMessage: () => {
        renewed++;
        if (renewed === ids.length) resolve();
        else renew(ids[renewed + renewalsMax - 1]);
      },
      onEnd: (reason) => reject(new Error(`keep-alive: ${reason}`)),
    });

    ids.slice(0, renewalsMax).forEach(renew);
    caller.flush();
  });
}
