// Lists leases, and finds the locks, elections and semaphores for which their keys are queued.

import { withPrefix } from "../../base/collections/intervals.ts";
import { findQueueName } from "../../base/queueKeys.ts";
import type { LeaseEntry, RequestOf, ResponseOf } from "../../protocol/inspect/protocol.ts";
import type { GrantedLease } from "../../state/lease/lessor.ts";
import type { QueryContext } from "./view.ts";

const shownKeysMax = 20;
const shownBytesMax = 64 << 10;
/** One call checks so many keys of a lease. Only root sees a lease with more. */
const checkedKeysMax = 2_048;

/** As in etcd, a user sees a lease only if it may read all of its keys. */
export function listLeases(
  context: QueryContext,
  { from }: RequestOf<"Leases">,
): ResponseOf<"Leases"> {
  const { applier, access, budget } = context;
  const isRoot = access.root() === undefined;

  const items: LeaseEntry[] = [];
  const next = walk(context, from, ({ id, ttlSec }, keyCount) => {
    if (!isRoot && (keyCount > checkedKeysMax || access.readLease(id) !== undefined)) return;

    const { count, at } = applier.lessor.listKeysLazily(id);
    const keys: string[] = [];
    let bytes = 0;
    while (keys.length < Math.min(count, shownKeysMax) && bytes < shownBytesMax) {
      const key = at(keys.length);
      keys.push(key);
      bytes += key.length;
    }

    items.push({ id: `${id}`, ttlSec, keyCount: count, keys: keys.sort() });
    budget.onItem(bytes);
  });
  return { items, next };
}

/** The cursor of `listQueues` is the position of a lease, plus this for each of its visited keys. */
const cursorPerKey = 2 ** 27;

export function listQueues(
  context: QueryContext,
  { from }: RequestOf<"Queues">,
): ResponseOf<"Queues"> {
  const { applier, access, budget } = context;
  const guard = access.guard();
  const names = new Set<string>();
  let keyAt = Math.floor(from / cursorPerKey);

  const position = walk(context, from % cursorPerKey, ({ id }) => {
    const { count, at } = applier.lessor.listKeysLazily(id);
    // A large lease takes several calls, so its keys do not delay the member's clients.
    const end = Math.min(count, keyAt + checkedKeysMax);
    for (; keyAt < end; keyAt++) {
      const name = findQueueName(at(keyAt), id);
      if (name === undefined || names.has(name) || guard(withPrefix(`${name}/`))) continue;
      names.add(name);
      budget.onItem(name.length);
    }

    if (keyAt < count) return "unfinished";
    keyAt = 0;
    return undefined;
  });

  const next = position === undefined ? undefined : position + keyAt * cursorPerKey;
  return { items: [...names], next };
}

/** What a key of a lease costs, for the budget. */
const usualKeyBytes = 64;
const visitedPerSkipped = 0.02;

/** @returns the position at which to continue, if the budget or `visit` ended the walk. */
function walk(
  { applier: { lessor }, budget }: QueryContext,
  from: number,
  visit: (lease: GrantedLease, keyCount: number) => "unfinished" | undefined,
): number | undefined {
  let position = -1;
  for (const lease of lessor.all()) {
    position++;
    if (position < from) continue;
    // Skipping takes time, too: visit enough leases that a walk over all of them stays linear.
    if (budget.isFull || (budget.isSpent && position >= from * (1 + visitedPerSkipped))) {
      return position;
    }

    const keyCount = lessor.keyCountOf(lease.id);
    budget.onStep(keyCount * usualKeyBytes);
    if (visit(lease, keyCount) === "unfinished") return position;
  }
  return undefined;
}
