// Disturbances by the clients of locks and elections.
import assert from "node:assert/strict";
import { once } from "node:events";
import { constants } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";
import type { Caller } from "../../../../bench/load/caller.ts";
import { callMethod, paths, range } from "../../../../bench/load/requests.ts";
import { encode } from "../../../../src/protocol/proto/message.ts";
import type { Disturbance, Trial } from "../trial.ts";
import { grant, http2Session, openCall, overload, retryable, succeedsUnless } from "./calls.ts";
import { proxiedPeers, slowPeerLinks } from "./layouts.ts";

const name = "/batch/job";
const keyOf = (lease: bigint): string => `${name}/${lease.toString(16)}`;

function untilQueued(trial: Trial, caller: Caller, count: number): Promise<void> {
  const queue = { key: Buffer.from(`${name}/`), rangeEnd: Buffer.from(`${name}0`) };
  return trial.until(
    "a waiter has no key",
    async () => (await range(caller, queue)).count === count,
  );
}

export const locks: readonly Disturbance[] = [
  {
    name: "cancelled-waiters",
    summary: "Waiters write their own keys, cancel their calls and keep their leases.",
    async run(trial) {
      const caller = await trial.grpc("batch");
      const session = http2Session(trial, "batch");
      const holder = await grant(caller);
      await callMethod(caller, paths.lock, { name, lease: holder });
      await trial.check(async () => {
        for (let round = 0; round < 5; round++) {
          const lease = await grant(caller);
          const call = openCall(
            session,
            paths.lock,
            encode("v3lockpb.LockRequest", { name, lease }),
          ).end();
          await untilQueued(trial, caller, 2);
          await callMethod(caller, paths.put, { key: keyOf(lease), value: "host", lease });
          call.close(constants.NGHTTP2_CANCEL);
          await once(call.resume(), "close");
          const key = Buffer.from(keyOf(lease));
          await trial.until(
            "a cancelled waiter still has its key",
            async () => (await range(caller, { key })).count === 0,
          );
        }
        await callMethod(caller, paths.unlock, { key: keyOf(holder) });
        await trial.expect(
          "the free lock has not been granted",
          callMethod(caller, paths.lock, { name }),
        );
      });
    },
  },
  {
    name: "stopped-member",
    summary: "A follower with a waiting Lock call gets SIGTERM, and stays down.",
    async run(trial) {
      const caller = await trial.grpc("batch");
      const other = await trial.grpc("batch", trial.follower);
      const holder = await grant(caller);
      await callMethod(caller, paths.lock, { name, lease: holder });
      callMethod(other, paths.lock, { name }).catch(() => {});
      await untilQueued(trial, caller, 2);
      await trial.follower.stop();
      trial.cleanup.defer(() => trial.follower.start());
      Object.assign(trial.truth, { failuresTolerated: 0, finding: /host2 is unreachable/ });
      await trial.check(async () => {
        await callMethod(caller, paths.unlock, { key: keyOf(holder) });
        await trial.expect(
          "the key of the failed call still blocks the lock",
          callMethod(caller, paths.lock, { name }),
        );
      });
    },
  },
  {
    name: "rate-limited-holder",
    summary: "A user exceeds its rate of requests, and releases a lock by deleting its key.",
    async run(trial) {
      const caller = await trial.grpc("batch");
      const lease = await grant(caller);
      const { config } = trial.cluster.root;
      await callMethod(caller, paths.lock, { name, lease });
      await config.set("user.batch.requests-per-second", 3);
      trial.cleanup.defer(() => config.unset("user.batch.requests-per-second"));
      let isLimited = false;
      trial.repeat(10, async () => {
        if (!(await succeedsUnless(retryable, range(caller, { key: Buffer.from(name) })))) {
          isLimited = true;
        }
      });
      await trial.until("the user has not been limited", () => isLimited);
      await trial.check(async () => {
        const response = await callMethod(caller, paths.delete, { key: keyOf(lease) });
        assert.equal(response.number("deleted"), 1, "the lock was not released");
      });
    },
  },
  {
    name: "repeated-campaign",
    summary: "A leader proclaims every 20 ms, and repeats its Campaign through a distant member.",
    layout: proxiedPeers,
    async run(trial) {
      const near = await trial.grpc("batch");
      const far = await trial.grpc("batch", trial.follower);
      const lease = await grant(near);
      const campaign = (caller: Caller) =>
        callMethod(caller, "/v3electionpb.Election/Campaign", { name, lease, value: "host" });
      const rev = (await campaign(near)).part("leader")?.id("rev");
      const proclamation = { leader: { name, key: keyOf(lease), rev, lease }, value: "host" };
      slowPeerLinks(trial, 50);
      let count = 0;
      // Each proclamation takes a round trip, so they overlap.
      for (let i = 0; i < 8; i++, await sleep(20)) {
        trial.repeat(20, async () => {
          if (
            await succeedsUnless(
              overload,
              callMethod(near, "/v3electionpb.Election/Proclaim", proclamation),
            )
          ) {
            count++;
          }
        });
      }
      await trial.until("no proclamation has succeeded", () => count > 0);
      await trial.check(() => trial.expect("the repeated Campaign has no response", campaign(far)));
    },
  },
];
