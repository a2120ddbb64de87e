// Follows the advice that members print and the runbooks to which they refer, and checks that the
// result is a healthy cluster in which no mistake has left a trace.

import type { Prng } from "../../../src/base/prng.ts";
import type { Observation } from "./hosts.ts";
import { allHosts, awaitResult, isServing, type Operator, type Steps } from "./operator.ts";

/** After so many election timeouts, every member has met its peers and acted on the result. */
const settleTimeouts = 8;

export function* followAdvice(operator: Operator, random: Prng): Steps {
  let observations = yield* settled(operator);
  const stopped = allHosts.filter((host) => observations[host]?.state === "otherCluster");
  if (stopped.length > 0 && random.oneIn(2)) {
    operator.note("advice: the force was a mistake");
    for (const host of allHosts) {
      if (!stopped.includes(host)) yield* operator.stop(host);
    }
    for (const host of stopped) {
      yield* awaitResult(operator.hosts.resume(host));
      yield* operator.start(host);
    }
    observations = yield* settled(operator);
  }

  if (!observations.some(isServing)) {
    yield* recoverMajority(operator);
    observations = yield* settled(operator);
  }

  const serving = allHosts.filter((host) => isServing(observations[host]));
  const via = serving[random.integer(serving.length)] ?? 0;
  const kept = observations[via];
  if (!isServing(kept)) {
    operator.expect(false, "no member serves after the recovery");
    return;
  }

  const isKept = (one: Observation | undefined): boolean =>
    isServing(one) && one.historyId === kept.historyId;
  // A host that has returned to an earlier membership has the same history ID.
  const hasOtherMembers = (one: Observation | undefined): boolean =>
    isServing(one) && one.memberIds.toSorted().join() !== kept.memberIds.toSorted().join();
  const others = allHosts.filter(
    (host) => !isKept(observations[host]) || hasOtherMembers(observations[host]),
  );

  if (others.length > 0) operator.note("advice: replace the other members");
  for (const host of others) yield* operator.stop(host);
  for (const host of others) yield* operator.retry("a removal", () => operator.remove(host, via));
  for (const host of others) {
    yield* operator.retry("a join", () => operator.join(host, via));
    yield* operator.expectSoon([host], "the new member serves", ([one]) => isKept(one));
  }

  const isHealthy = (one: Observation): boolean =>
    isKept(one) &&
    isServing(one) &&
    !one.reportsDifference &&
    !one.reportsConflict &&
    kept.keys.every((key) => one.keys.includes(key));
  const first = random.integer(allHosts.length);
  for (const offset of allHosts) {
    yield* operator.expectSoon(allHosts, "the cluster is healthy", (all) => all.every(isHealthy));
    const host = (first + offset) % allHosts.length;
    yield* operator.stop(host);
    yield* operator.retry("a put", () => operator.put((host + 1) % allHosts.length));
    yield* operator.start(host);
  }
  yield* operator.expectSoon(allHosts, "the cluster is healthy", (all) => all.every(isHealthy));
}

/** Waits until no state has changed for `settleTimeouts`. */
export function* settled(operator: Operator): Steps<readonly Observation[]> {
  for (let before = ""; ;) {
    const observations = yield* operator.until(allHosts, () => true);
    const states = observations.map(({ state }) => state).join();
    if (states === before) return observations;
    before = states;
    yield* awaitResult(operator.hosts.pause(settleTimeouts));
  }
}

/** Follows the runbook "The majority", or "From a snapshot file" if no host has data. */
function* recoverMajority(operator: Operator): Steps {
  operator.note("advice: recover from the loss of the majority");
  for (const host of allHosts) yield* operator.stop(host);

  for (const host of allHosts) {
    if (operator.diskOf(host).hasServed && (yield* operator.force(host))) return;
    yield* operator.stop(host);
  }

  const restored = operator.hosts.kind === "init" || operator.hosts.isGrown ? [0] : allHosts;
  for (const host of restored) yield* operator.restore(host, "latest");
  for (const host of restored) yield* operator.start(host);
  yield* operator.expectSoon(restored, "the restored members serve", (all) => all.every(isServing));
}
