// What must hold after every sequence, stated only in terms of what clients observe and the
// operator did. `Operator.observe` checks the other two invariants, which hold at every moment.

import { settled } from "./advice.ts";
import {
  allHosts,
  awaitResult,
  isServing,
  type Operator,
  type Serving,
  type Steps,
} from "./operator.ts";

/** The report follows when the members of two sides have met repeatedly. */
const roundsMax = 5;

/**
 * Connected members of one cluster that keep accepting writes in two histories both report it,
 * and neither names the other as running on its own side.
 */
export function* checkConflictsAreReported(operator: Operator): Steps {
  yield* settled(operator);
  for (let round = 1; ; round++) {
    const names = yield* findUnreportedConflict(operator);
    if (names === undefined) return;
    operator.expect(
      round < roundsMax,
      `${names} accept writes in two histories without a correct report`,
    );
    yield* awaitResult(operator.hosts.pause(3));
  }
}

/** Members that have acknowledged this key keep serving it, whichever other hosts have returned. */
export function* checkKeepServing(
  operator: Operator,
  hosts: readonly number[],
  key: string,
): Steps {
  yield* settled(operator);
  yield* operator.expectSoon(hosts, "a returning host stops no cluster that is in use", (all) =>
    all.every((one) => isServing(one) && one.keys.includes(key)),
  );
}

/** Puts a key through each member. @returns two connected members that lack each other's key. */
function* findUnreportedConflict(operator: Operator): Steps<string | undefined> {
  const keys = new Map<number, string | undefined>();
  for (const host of allHosts) {
    if (isServing(yield* operator.observe(host))) keys.set(host, yield* operator.put(host));
  }

  const writers: (Serving & { readonly host: number; readonly key: string })[] = [];
  for (const [host, key] of keys) {
    const observation = yield* operator.observe(host);
    if (key !== undefined && isServing(observation)) writers.push({ ...observation, host, key });
  }

  for (const from of writers) {
    for (const to of writers) {
      const dials =
        from.clusterId === to.clusterId &&
        from.memberIds.includes(to.memberId) &&
        to.host !== operator.hosts.unreachableHost;
      const isMisplaced = from.ownSide?.includes(to.name ?? "") === true;
      const isReported = from.reportsConflict && to.reportsConflict && !isMisplaced;
      if (dials && !isReported && !from.keys.includes(to.key)) {
        return `h${from.host} and h${to.host}`;
      }
    }
  }
  return undefined;
}

/**
 * After a force, former members of `init` that have given way accept no write while the forced one
 * is down.
 */
export function* checkFormerMembersStayDown(operator: Operator): Steps<boolean> {
  if (operator.hosts.kind !== "init") return false;

  const observations = yield* settled(operator);
  const former = allHosts.filter((host) => observations[host]?.state === "otherCluster");
  if (former.length === 0) return false;

  for (const host of allHosts) yield* operator.stop(host);
  for (const host of former) yield* operator.start(host);
  yield* settled(operator);
  for (const host of former) {
    operator.expect(!(yield* operator.put(host)), `h${host} gave way, but accepts writes again`);
  }

  for (const host of allHosts) yield* operator.start(host);
  return true;
}
