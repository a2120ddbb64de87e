// Lists leases, and finds the locks and elections for which their keys are queued.

import { withPrefix } from "../../base/collections/intervals.ts";
import type { LeaseEntry, RequestOf, ResponseOf } from "../../protocol/inspect/protocol.ts";
import type { GrantedLease } from "../../state/lease/lessor.ts";
import type { QueryContext } from "./view.ts";

const shownKeysMax = 20;
const shownBytesMax = 64 << 10;
/** A lease with more keys is not searched for queues, and only root sees it. */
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

/** A place in a queue is a key that ends with the id of its own lease (base/queueKeys.ts). */
export function listQueues(
  context: QueryContext,
  { from }: RequestOf<"Queues">,
): ResponseOf<"Queues"> {
  const guard = context.access.guard();
  const names = new Set<string>();
  const next = walk(context, from, ({ id }, keyCount) => {
    if (keyCount > checkedKeysMax) return;

    const ending = `/${id.toString(16)}`;
    for (const key of context.applier.lessor.listUnsortedKeys(id)) {
      const name = key.slice(0, -ending.length);
      if (!key.endsWith(ending) || names.has(name) || guard(withPrefix(`${name}/`))) continue;
      names.add(name);
      context.budget.onItem(name.length);
    }
  });
  return { items: [...names], next };
}

/** What a key of a lease costs, for the budget. */
const usualKeyBytes = 64;
const visitedPerSkipped = 0.02;

/** @returns the position at which to continue, if the budget ended the walk. */
function walk(
  { applier: { lessor }, budget }: QueryContext,
  from: number,
  visit: (lease: GrantedLease, keyCount: number) => void,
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
    visit(lease, keyCount);
  }
  return undefined;
}
