// What must hold after every sequence, stated only in terms of what clients observe and the operator did.
// `Operator.observe` checks the other two invariants, which hold at every moment.

import { settled } from "./advice.ts";
import {
  allHosts,
  isServing,
  type Operator,
  resultOf,
  type Serving,
  type Steps,
} from "./operator.ts";

/** Two sides may both accept writes until their members have met. */
const roundsMax = 5;

/** Connected members of one cluster never keep accepting writes in two histories. */
export function* checkOneHistory(operator: Operator): Steps {
  yield* settled(operator);
  for (let round = 1; ; round++) {
    const rivals = yield* rivalsAfterPuts(operator);
    if (rivals === undefined) return;
    operator.expect(round < roundsMax, `${rivals} keep accepting writes in two histories`);
    yield* resultOf(operator.hosts.pause(3));
  }
}

/** Puts a key through each member. @returns two connected members that lack each other's key. */
function* rivalsAfterPuts(operator: Operator): Steps<string | undefined> {
  const keys = new Map<number, string | undefined>();
  for (const host of allHosts)
    if (isServing(yield* operator.observe(host))) keys.set(host, yield* operator.put(host));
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
      if (dials && !from.keys.includes(to.key)) return `h${from.host} and h${to.host}`;
    }
  }
  return undefined;
}

/** After a force, former members of `init` that have given way accept no write while the forced one is down. */
export function* checkFormerMembersStayDown(operator: Operator): Steps<boolean> {
  if (operator.hosts.kind !== "init") return false;
  const observations = yield* settled(operator);
  const former = allHosts.filter((host) => observations[host]?.state === "otherCluster");
  if (former.length === 0) return false;
  for (const host of allHosts) yield* operator.stop(host);
  for (const host of former) yield* operator.start(host);
  yield* settled(operator);
  for (const host of former)
    operator.expect(!(yield* operator.put(host)), `h${host} gave way, but accepts writes again`);
  for (const host of allHosts) yield* operator.start(host);
  return true;
}
