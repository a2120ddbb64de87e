// Sends the benchmark's heavy calls to random members instead of injecting faults. Each must
// succeed.
import { makeHeavyCall } from "../../../bench/interference/heavyCall.ts";
import {
  type HeavyRequest,
  heavyRequests,
  type State,
} from "../../../bench/interference/heavyRequests.ts";
import { Preparation } from "../../../bench/interference/preparation.ts";
import { GrpcConnection } from "../../../bench/load/grpcConnection.ts";
import { newScope } from "../../../bench/load/scope.ts";
import { unreachable } from "../../../src/base/assert.ts";
import { Prng } from "../../../src/base/prng.ts";

/** At the same time, before the keys are deleted and their lease is revoked. */
const nonDeletingCallCount = 5;
const requests = heavyRequests();
/** A compaction would remove the history that the checkers need. */
const usable = Object.values(requests).filter(
  (heavy) =>
    heavy !== requests.compact &&
    ["keys", "leasedKeys"].includes(heavy.needs) &&
    heavy.protocol !== "ws",
);

/** @param note receives each completed call. @throws for a call without a response. */
export async function makeHeavyCalls(
  { seed, endpoints, keys }: { seed: number; endpoints: readonly string[]; keys: number },
  note: (line: string) => void,
): Promise<void> {
  const random = new Prng(seed * 100 + 90);
  const pick = <T>(from: readonly T[]): T =>
    from[random.integer(from.length)] ?? unreachable("a choice");
  const state = await fill(pick(endpoints), keys);
  const callOne = async (among: (heavy: HeavyRequest) => boolean): Promise<void> => {
    const heavy = pick(usable.filter(among));
    const endpoint = pick(endpoints);
    const { ms } = await makeHeavyCall(heavy, state, { endpoint });
    note(`${heavy.text} at ${endpoint} took ${Math.round(ms)} ms`);
  };
  await Promise.all(
    Array.from({ length: nonDeletingCallCount }, () => callOne(({ consumes }) => !consumes)),
  );
  await Promise.all([
    callOne(({ consumes, needs }) => !consumes && needs === "keys"),
    callOne(({ consumes, needs }) => consumes === true && needs === "keys"),
    callOne((heavy) => heavy === requests.revoke),
  ]);
}

async function fill(endpoint: string, keys: number): Promise<State> {
  const caller = await GrpcConnection.open(endpoint);
  try {
    const preparation = new Preparation(
      [caller],
      {
        keys,
        leased: Math.ceil(keys / 3),
        large: 0,
      },
      newScope(),
    );
    await preparation.make("keys");
    await preparation.make("leasedKeys");
    return await preparation.state();
  } finally {
    caller.close();
  }
}
