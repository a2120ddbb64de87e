// The command elect: takes part in an election and leads until it is stopped, or prints the leader.

import { badArguments, Failure } from "../../../admin/failure.ts";
import { stringToBytes } from "../../../admin/text/byteStrings.ts";
import { queuePrefix } from "../../../base/queueKeys.ts";
import { errStreamEnded, retryTransient } from "../../../client/connection/retry.ts";
import { parsed } from "../../../client/kv/results.ts";
import { readServerStream } from "../../../client/messages.ts";
import { decodeRangeResponse } from "../../../protocol/proto/decodeResponses.ts";
import { encode } from "../../../protocol/proto/message.ts";
import { type Call, command } from "../../command.ts";
import type { FlagTable } from "../../flags/clientSyntax.ts";
import { rangeReport } from "../../output/keyValues.ts";
import { showHeld, waitForAnyAbort, whileHeld } from "./holding.ts";

const electFlags = {
  listen: { kind: "bool", short: "l", help: "print each leader instead of campaigning" },
} as const satisfies FlagTable;

/** Seconds until another candidate can lead if this command crashes. */
const ttlSec = 60;
const slash = "/".charCodeAt(0);

export const elect = command(electFlags, async ({ flags, words, io, ...call }) => {
  const [name, proposal] = words;
  if (name === undefined || words.length > 2) {
    throw badArguments("elect takes one election name argument and an optional proposal argument");
  }

  if (proposal === undefined) {
    if (!flags.listen) throw badArguments("no proposal argument but -l not set");
    await observe(name, { ...call, io });
    return;
  }
  if (flags.listen) throw badArguments("proposal given but -l is set");

  const client = await call.client();
  const signal = io.interrupted();
  const leadership = await client
    .election(stringToBytes(name))
    .campaign(stringToBytes(proposal), { ttl: ttlSec, signal });
  await whileHeld(
    call,
    () => leadership.resign(),
    async () => {
      await showHeld(call, leadership.key);
      await waitForAnyAbort(signal, leadership.lost);
      if (!signal.aborted) throw new Failure("elect: session expired");
    },
  );
});

/** Prints each value of each leader once, even if the connection moves to another member. */
async function observe(
  name: string,
  call: Pick<Call, "cluster" | "globals" | "print" | "io" | "tool">,
) {
  const channel = await (await call.cluster()).connect();
  const signal = call.io.interrupted();
  let printed = { createRevision: 0, modRevision: 0 };
  const prefixLength = queuePrefix(stringToBytes(name)).length;
  const path = "/v3electionpb.Election/Observe";
  const request = encode("v3electionpb.LeaderRequest", { name: stringToBytes(name) });

  const listen = async (): Promise<never> => {
    const options = { signal, followsLeader: true };
    for await (const bytes of readServerStream(channel, { path, request, options })) {
      // The leader's key-value has the same field number as the key-values of a range.
      const response = parsed(decodeRangeResponse(bytes));
      const [leader] = response.kvs;
      if (leader === undefined) continue;
      // As in etcd, the service reports any key with the prefix, also that of a nested election.
      if (call.tool === "quorlet" && leader.key.includes(slash, prefixLength)) continue;

      // A successor was created later, but its value can be older than the last one printed.
      const order =
        leader.createRevision - printed.createRevision || leader.modRevision - printed.modRevision;
      if (order <= 0) continue;

      printed = leader;
      await call.print({
        ...rangeReport(response, call.globals()),
        encoded: { type: "etcdserverpb.RangeResponse", bytes },
      });
    }
    throw errStreamEnded;
  };

  await retryTransient(listen, signal).catch((error: unknown) => {
    if (!signal.aborted) throw error;
  });
}
