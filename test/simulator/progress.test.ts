// The final puts of a seed are sent only after every member has finished its pending requests.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../src/base/brand.ts";
import { errTooManyRequests } from "../../src/base/errors.ts";
import { encodeLeaseIdRequest } from "../../src/protocol/proto/leaseCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { checkProgress } from "../../src/simulator/checkers/progress.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import { seed, startIdleCluster } from "./idleCluster.ts";

test(`the final checks wait for requests that a follower has yet to resend (seed ${seed})`, () => {
  const features = { preferredLeader: 1, memoryBytes: 256 << 10 };
  const { cluster, leader } = startIdleCluster({ relay: 0, features });
  const [, follower] = cluster.members;
  assert.ok(follower);

  // The batch is lost twice, so the follower waits four more seconds before its third attempt.
  cluster.network.partition(follower.id, leader.id);
  const body = encodeLeaseIdRequest(new Writer(), { id: LeaseId(1n) });
  let openCount = 0;
  let rejection: Error | undefined;
  const onOutcome = (): void => void openCount--;
  const onRejected = (error: Error): void => {
    openCount--;
    rejection = error;
  };

  // These requests fill the member's limit, but the workload does not track them.
  follower.withService((service) => {
    while (rejection === undefined) {
      openCount++;
      service.propose(CommandKind.leaseRevoke, body, { onOutcome, onRejected });
    }
  });
  assert.equal(rejection, errTooManyRequests);

  cluster.run(2_500_000);
  assert.ok(openCount > 0);

  cluster.network.heal();
  checkProgress(cluster);
  assert.equal(openCount, 0);
});
