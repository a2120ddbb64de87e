// scale-leases, scale-expiry: memory per lease, and the speed of mass expiry.
import { LeaseId, noLease } from "../../src/base/brand.ts";
import { encodePutRequest } from "../../src/protocol/proto/encodeRequests.ts";
import {
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
} from "../../src/protocol/proto/leaseCodec.ts";
import { Malformed } from "../../src/protocol/proto/reader.ts";
import { WatchFilter } from "../../src/protocol/proto/watch.ts";
import { decodeWatchResponse } from "../../src/protocol/proto/watchCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import type { Caller } from "../load/caller.ts";
import { encodeWatch, keysUnder, putRequest } from "../load/requests.ts";
import { reserveLeases } from "../load/scope.ts";
import type { Target } from "../targets/target.ts";
import { callAll, deferred, Puts, restingMiB } from "./callers.ts";
import type { ScaleOptions } from "./scaleOptions.ts";

/** Long enough to grant all of them, renew them at once, and wait. */
const ttlSec = 20;
/** In flight at once: the window of a stream is narrow. */
const renewalsMax = 1_000;
/** From the first end to the last. */
const endMsMax = 120_000;

/** Leases without keys that outlive the measurement. */
export async function leaseMemory(
  callers: readonly Caller[],
  target: Target,
  { count, warmup }: ScaleOptions,
): Promise<readonly string[]> {
  // Exclude one-time allocations.
  await grant(callers, { from: reserveLeases(target.scope, warmup), count: warmup, ttl: 36_000 });
  const beforeMiB = await restingMiB(target);
  const startMs = performance.now();
  await grant(callers, { from: reserveLeases(target.scope, count), count, ttl: 36_000 });
  const perSec = Math.round((count / (performance.now() - startMs)) * 1000);
  const grownMiB = (await restingMiB(target)) - beforeMiB;
  const each = Math.round((grownMiB * 2 ** 20) / count);
  return [
    `${count} live leases, granted at ${perSec} per second`,
    `memory of all members: ${beforeMiB.toFixed(0)} MiB + ${grownMiB.toFixed(1)} MiB, ${each} bytes each`,
  ];
}

/** A key for each lease; all end within a moment. */
export async function leaseExpiry(
  callers: readonly Caller[],
  { scope }: Target,
  { count, clients }: ScaleOptions,
): Promise<readonly string[]> {
  const [caller] = callers;
  if (caller === undefined) throw new Error("a connection is needed");
  const [firstId, keyPrefix] = [reserveLeases(scope, count), `${scope.prefix}lease/`];
  await grant(callers, { from: firstId, count, ttl: ttlSec });
  const writer = new Writer();
  const keyed = (i: number): Uint8Array =>
    encodePutRequest(writer, putOf(`${keyPrefix}${i}`, LeaseId(firstId + BigInt(i))));
  await callAll(callers, { path: "/etcdserverpb.KV/Put", count, messageOf: keyed });
  const ends = watchExpiry(caller, keyPrefix, count);
  await ends.created;
  await renewAll(caller, firstId, count);
  const put = (): Uint8Array => encodePutRequest(writer, putOf(`${scope.prefix}steady`, noLease));
  const puts = new Puts(caller, { clients, put });
  const quietMs = performance.now();
  await ends.first;
  const [before, firstMs] = [puts.done, performance.now()];
  await ends.last;
  const seconds = (performance.now() - firstMs) / 1000;
  const [during, all] = [puts.done - before, puts.done];
  const { p99Ms } = puts.end();
  return [
    `${count} leases with a key each expired in ${seconds.toFixed(2)} s: ${Math.round(count / seconds)} per second`,
    `concurrent puts, ${clients} clients: ${Math.round(before / ((firstMs - quietMs) / 1000))} per second before, ` +
      `${Math.round(during / seconds)} during, p99 ${p99Ms.toFixed(1)} ms of ${all}`,
  ];
}

async function grant(
  callers: readonly Caller[],
  { from, count, ttl }: { from: LeaseId; count: number; ttl: number },
): Promise<void> {
  const writer = new Writer();
  await callAll(callers, {
    path: "/etcdserverpb.Lease/LeaseGrant",
    count,
    messageOf: (i) =>
      encodeLeaseGrantRequest(writer, { id: LeaseId(from + BigInt(i)), ttlSec: ttl }),
  });
}

/** All over one stream, so that they are renewed within a moment. */
function renewAll(caller: Caller, firstId: LeaseId, count: number): Promise<void> {
  return new Promise((resolve, reject) => {
    let [requested, renewed] = [0, 0];
    const writer = new Writer();
    const sendRenewals = (): void => {
      for (; requested < count && requested - renewed < renewalsMax; requested++) {
        stream.send(encodeLeaseIdRequest(writer, { id: LeaseId(firstId + BigInt(requested)) }));
      }
    };
    const stream = caller.stream("/etcdserverpb.Lease/LeaseKeepAlive", {
      onMessage: () => {
        renewed++;
        if (renewed === count) resolve();
        else sendRenewals();
      },
      onEnd: (reason) => reject(new Error(`keep-alive: ${reason}`)),
    });
    sendRenewals();
    caller.flush();
  });
}

interface Expiry {
  readonly created: Promise<void>;
  readonly first: Promise<void>;
  readonly last: Promise<void>;
}

function watchExpiry(caller: Caller, keyPrefix: string, count: number): Expiry {
  let deleted = 0;
  const [created, first, last] = [deferred(), deferred(), deferred()];
  const late = new Promise<void>((_, reject) => {
    const fail = (): void => reject(new Error(`${deleted} of ${count} leases expired in time`));
    setTimeout(fail, ttlSec * 1000 + endMsMax).unref();
  });
  const stream = caller.stream("/etcdserverpb.Watch/Watch", {
    onMessage: (message) => {
      const response = decodeWatchResponse(message);
      if (response instanceof Malformed) throw new Error(response.reason);
      if (response.created) created.resolve();
      if (response.events.length === 0) return;
      deleted += response.events.length;
      first.resolve();
      if (deleted >= count) last.resolve();
    },
    onEnd: () => {},
  });
  stream.send(encodeWatch({ ...keysUnder(keyPrefix), filters: [WatchFilter.noPut] }));
  caller.flush();
  return {
    created: created.promise,
    first: first.promise,
    last: Promise.race([last.promise, late]),
  };
}

const putOf = (key: string, lease: LeaseId) =>
  putRequest(Buffer.from(key), Buffer.alloc(64, 7), lease);
