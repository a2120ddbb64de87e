// The operation types of a workload. Each verifies its responses and throws if one is incorrect.

import { setTimeout as delay } from "node:timers/promises";
import { failingMsMax, isPersistent } from "../../src/admin/check/loadErrors.ts";
import type { LeaseId } from "../../src/base/brand.ts";
import type { Prng } from "../../src/base/prng.ts";
import { decodeTxnResponse } from "../../src/protocol/proto/decodeResponses.ts";
import { encodeTxnRequest } from "../../src/protocol/proto/encodeRequests.ts";
import type { PutRequest } from "../../src/protocol/proto/kv.ts";
import type { Caller } from "../load/caller.ts";
import {
  grantLease,
  type KeepAlive,
  openKeepAlive,
  revokeIfPresent,
  revokeLease,
} from "../load/lease.ts";
import { reconnectPauseMs } from "../load/reconnectingCaller.ts";
import {
  callMethod,
  callOnce,
  keysUnder,
  modRevisionIs,
  paths,
  range,
  rangeRequest,
  verificationFailed,
  verify,
  wellFormed,
  writer,
} from "../load/requests.ts";
import type { Scope } from "../load/scope.ts";
import type { KeySet } from "./keySet.ts";
import type { OperationSpec, OperationType } from "./workload.ts";

const swapAttemptsMax = 1_000;
/** As in Kubernetes, keys with a TTL share a lease for a limited time and number of keys. */
export const leaseReuse = { msMax: 60_000, keysMax: 1_000 };

/** A simulated client, which runs one operation at a time. */
export interface WorkloadClient {
  /** The caller for the current operation. */
  caller: Caller;
  /** The client's lease, which is granted only if the workload has `keep-alive` or `lock`. */
  session: LeaseId;
  keepAlive?: KeepAlive | undefined;
}

interface Context {
  readonly spec: OperationSpec;
  readonly set: KeySet;
  readonly scope: Scope;
  readonly random: Prng;
}

export type Operation = (client: WorkloadClient) => Promise<void>;

/** A job also needs workers, so it has a class of its own (`jobQueue.ts`). */
type RequestType = Exclude<OperationType, "job">;

export const operations: Readonly<Record<RequestType, (context: Context) => Operation>> = {
  get(context) {
    return ({ caller }) => read(caller, context, context.set.pick(), 1);
  },

  put({ set }) {
    return ({ caller }) => set.put(caller, set.pick());
  },

  insert({ set }) {
    return ({ caller }) => set.insert(caller);
  },

  scan(context) {
    const { set, spec, random } = context;
    return ({ caller }) => read(caller, context, set.pick(), 1 + random.integer(spec.limit));
  },

  list({ set, spec: { limit } }) {
    return async ({ caller }) => {
      const all = { ...keysUnder(set.directory), limit };
      const known = set.count;
      let page = await range(caller, all);
      const { count, header } = page;

      let received = 0;
      for (;;) {
        for (const kv of page.kvs) {
          if (received < known) set.check(received, kv);
          received++;
        }

        const last = page.kvs.at(-1);
        if (!page.more || last === undefined || received > count) break;
        const key = Buffer.concat([last.key, Buffer.of(0)]);
        page = await range(caller, { ...all, key, revision: header.revision });
      }

      verify(received === count && received >= known, "a list is incomplete");
    };
  },

  "read-modify-write"(context) {
    return async ({ caller }) => {
      const n = context.set.pick();
      await read(caller, context, n, 1);
      await context.set.put(caller, n);
    };
  },

  "compare-and-swap"({ set }) {
    return async ({ caller }) => {
      const n = set.pick();
      for (let i = 0; i < swapAttemptsMax; i++) {
        if (await swap(caller, set, n)) return;
      }
      throw new Error("too many conflicts");
    };
  },

  increment({ set }) {
    return ({ caller }) => set.increment(caller, set.pick());
  },

  create({ set, scope, spec: { ttlMs } }) {
    const leaseFor = ttlMs === undefined ? undefined : sharedLeases(scope, ttlMs);
    return async ({ caller }) => {
      const n = set.newTemporary();
      verify(await swap(caller, set, n, await leaseFor?.(caller)), "a new key already exists");
      if (leaseFor === undefined) set.deletable.push(n);
    };
  },

  delete({ set }) {
    return async ({ caller }) => {
      const created = set.deletable.pop();
      const n = created ?? set.newTemporary();
      if (created === undefined) await set.put(caller, n);
      await set.delete(caller, n);
    };
  },

  register({ set, scope }) {
    return async ({ caller }) => {
      const n = set.newTemporary();
      const lease = await grantLease(caller, scope);
      await set.put(caller, n, lease);
      await set.delete(caller, n);
      await revokeLease(caller, lease);
    };
  },

  "keep-alive": () => (client) =>
    new Promise((resolve, reject) => {
      client.keepAlive ??= openKeepAlive(client.caller, client.session);
      client.keepAlive((reply, reason) => (reply ? resolve() : reject(new Error(reason))));
      process.nextTick(() => client.caller.flush());
    }),

  lock({ set, scope }) {
    return (client) =>
      writeWithLock(client, set).catch(async (error: Error) => {
        const { message } = error;
        if (!message.startsWith(verificationFailed) && !isPersistent(message)) {
          await replaceSession(client, scope);
        }
        throw error;
      });
  },
};

async function writeWithLock({ caller, session }: WorkloadClient, set: KeySet): Promise<void> {
  const n = set.pick();
  // The lock is outside the set's directory, so that lists and watchers do not see its keys.
  const name = `${set.directory.slice(0, -1)}-locks/${n}`;
  const acquired = await callMethod(caller, paths.lock, { name, lease: session });

  try {
    verify(!set.locked.has(n), "two clients hold the same lock");
    set.locked.add(n);
    await set.put(caller, n);
  } finally {
    set.locked.delete(n);
    await callMethod(caller, paths.unlock, { key: acquired.bytes("key") });
  }
}

/** After a failed request, the session may still hold a lock, which would block other clients. */
async function replaceSession(client: WorkloadClient, scope: Scope): Promise<void> {
  const { caller } = client;
  const deadlineMs = performance.now() + failingMsMax;
  while (!caller.isGone && performance.now() < deadlineMs) {
    try {
      await revokeIfPresent(caller, client.session);
      client.session = await grantLease(caller, scope);
      client.keepAlive = undefined;
      return;
    } catch {
      await delay(reconnectPauseMs);
    }
  }
}

/** Reads up to `length` consecutive keys from key `n`. */
async function read(
  caller: Caller,
  { set, spec }: Context,
  n: number,
  length: number,
): Promise<void> {
  const { serializable } = spec;
  const end = Math.min(n + length, set.count);
  const acknowledged = set.revisionOf(n);
  const scan = spec.type === "scan" && { rangeEnd: set.key(end) };
  const { kvs, header } = await range(caller, { key: set.key(n), serializable, ...scan });

  for (let i = n; i < end; i++) {
    // A serializable read may come from a member that has not yet applied the key.
    if (serializable && header.revision < set.revisionOf(i)) return;
    set.check(i, kvs[i - n]);
  }
  verify((kvs[0]?.modRevision ?? 0) >= acknowledged, "a read returned a stale value");
}

/** Writes key `n` if it has its last known revision, and otherwise reads it, as Kubernetes does. */
async function swap(caller: Caller, set: KeySet, n: number, lease?: LeaseId): Promise<boolean> {
  const sentMs = performance.now();
  const expected = set.revisionOf(n);
  const reply = await callOnce(caller, paths.txn, encodeSwap(set.putRequest(n, lease), expected));
  const { succeeded, header, responses } = wellFormed(decodeTxnResponse(reply));

  if (succeeded) {
    const latest = set.revisionOf(n);
    verify(
      latest === expected || latest >= header.revision,
      "a compare-and-swap missed a conflict",
    );
    set.acknowledge(n, header.revision, sentMs);
  } else {
    const [op] = responses;
    const { modRevision } = set.check(n, op?.kind === "range" ? op.response.kvs[0] : undefined);
    verify(modRevision > expected, "a compare-and-swap failed without a conflict");
    set.observe(n, modRevision);
  }
  return succeeded;
}

export const encodeSwap = (put: PutRequest, modRevision: number): Uint8Array =>
  encodeTxnRequest(writer, {
    compare: [modRevisionIs(put.key, modRevision)],
    success: [{ kind: "put", request: put }],
    failure: [{ kind: "range", request: rangeRequest({ key: put.key }) }],
  });

function sharedLeases(scope: Scope, ttlMs: number): (caller: Caller) => Promise<LeaseId> {
  const reuseMs = Math.min(leaseReuse.msMax, ttlMs / 20);
  let current: { lease: Promise<LeaseId>; untilMs: number; keys: number } | undefined;

  return (caller) => {
    const nowMs = performance.now();
    if (!current || nowMs > current.untilMs || current.keys >= leaseReuse.keysMax) {
      const lease = grantLease(caller, scope, Math.ceil((ttlMs + reuseMs) / 1000));
      current = { lease, untilMs: nowMs + reuseMs, keys: 0 };
      lease.catch(() => {
        if (current?.lease === lease) current = undefined;
      });
    }

    current.keys++;
    return current.lease;
  };
}
