// Reads who holds and who awaits a lock, an election or a semaphore. Each is a line of keys under
// its name, the oldest first. `base/queueKeys.ts` decides which keys belong to it.

import { fromLatin1, toLatin1 } from "../../base/bytes.ts";
import {
  countsForSemaphore,
  isQueueKey,
  isSemaphoreKey,
  queuePrefix,
} from "../../base/queueKeys.ts";
import type { Client } from "../../client/client.ts";
import type { KeyValue } from "../../client/kv/results.ts";

/** So many keys under a name are examined, unless the user asks for more places. */
const examinedKeysMax = 5_000;

/** Consecutive keys that are not of the line, but that the places behind them wait for. */
export interface Blockers {
  readonly first: Uint8Array;
  readonly count: number;
}

export interface Place {
  readonly pair: KeyValue;
  readonly isHolder: boolean;
  readonly blockers: Blockers | undefined;
}

export interface Line {
  /** A latin1 string. */
  readonly name: string;
  /** The limit of a semaphore. It is undefined for a lock or an election. */
  readonly limit: number | undefined;
  /** The first places. */
  readonly places: readonly Place[];
  readonly placeCount: number;
  readonly waitingCount: number;
  /** A key that makes a semaphore's calls fail, because its value is not the limit. */
  readonly conflict: Uint8Array | undefined;
  readonly examinedKeys: number;
  /** The newest keys under the name, which may include further waiters. */
  readonly omittedKeys: number;
}

export interface LineQuery {
  readonly name: string;
  readonly placesMax: number;
  readonly signal: AbortSignal;
}

/** One name can have both a lock and a semaphore. */
export async function readLines(client: Client, query: LineQuery): Promise<Line[]> {
  const { placesMax, signal } = query;
  const name = fromLatin1(query.name);
  const range = { prefix: queuePrefix(name) };
  const options = { sortBy: "create", order: "ascend", serializable: true, signal } as const;

  // Other keys under the name may be many and large, so only the first are read with their values.
  const front = await client.getAll(range, { ...options, limit: placesMax });
  const { revision } = front.header;
  let { pairs } = front;
  if (front.more) {
    const limit = Math.max(placesMax, examinedKeysMax);
    const all = await client.getAll(range, { ...options, limit, revision, keysOnly: true });
    pairs = all.pairs;
  }

  const knownValues = new Map(front.pairs.map((pair) => [toLatin1(pair.key), pair]));
  async function withValue(pair: KeyValue): Promise<KeyValue> {
    const known = knownValues.get(toLatin1(pair.key));
    return known ?? (await client.get(pair.key, { revision, serializable: true, signal })) ?? pair;
  }

  async function describe(counted: readonly KeyValue[], isOwn: IsOwn, limit?: number) {
    const all = listPlaces(counted, isOwn, limit ?? 1);
    const shown = all.slice(0, placesMax);
    const places = await Promise.all(
      shown.map(async (place) => ({ ...place, pair: await withValue(place.pair) })),
    );
    return {
      name: query.name,
      limit,
      places,
      placeCount: all.length,
      waitingCount: all.filter(({ isHolder }) => !isHolder).length,
      examinedKeys: pairs.length,
      omittedKeys: front.count - pairs.length,
    };
  }

  const lines: Line[] = [];
  const isLockPlace: IsOwn = ({ key }) => isQueueKey(name, key);
  const isCall: IsOwn = ({ key }) => isSemaphoreKey(name, key);

  const firstCall = pairs.find(isCall);
  const limitText = firstCall && (await withValue(firstCall)).text();
  if (limitText !== undefined && /^[1-9]\d*$/.test(limitText)) {
    const counted = pairs.filter(({ key }) => countsForSemaphore(name, key));
    const other = counted.find((pair) => !isCall(pair));
    const isConflict = other !== undefined && (await withValue(other)).text() !== limitText;
    const line = await describe(counted, isCall, Number(limitText));
    lines.push({ ...line, conflict: isConflict ? other.key : undefined });
  }

  const mayHaveOmittedPlace = lines.length === 0 && pairs.length < front.count;
  if (pairs.some(isLockPlace) || mayHaveOmittedPlace) {
    lines.push({ ...(await describe(pairs, isLockPlace)), conflict: undefined });
  }
  return lines;
}

type IsOwn = (pair: KeyValue) => boolean;

/** A caller is admitted if fewer than `limit` keys are older than its own, whoever wrote them. */
function listPlaces(pairs: readonly KeyValue[], isOwn: IsOwn, limit: number): Place[] {
  const places: Place[] = [];
  let blockers: Blockers | undefined;
  for (const [position, pair] of pairs.entries()) {
    if (isOwn(pair)) {
      places.push({ pair, isHolder: position < limit, blockers });
      blockers = undefined;
    } else {
      blockers = { first: blockers?.first ?? pair.key, count: (blockers?.count ?? 0) + 1 };
    }
  }
  return places;
}
