// Faults of disks, links and limits, with the load under which they matter.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Unavailable } from "../../../../bench/conditions/unavailable.ts";
import { callMethod, callOnce, paths, range } from "../../../../bench/load/requests.ts";
import { errorMessage } from "../../../../src/base/builtins.ts";
import { CallError, op } from "../../../../src/quorlet.ts";
import { mebibyte } from "../memoryLimit.ts";
import { leaveFree } from "../ownDisk.ts";
import type { Disturbance } from "../trial.ts";
import { fillData, grant, overload, putOf, retryable, succeedsUnless, write } from "./calls.ts";
import {
  clientProxies,
  proxiedClients,
  proxiedPeers,
  separateArbiterDisk,
  slowDisk,
  slowPeerLinks,
} from "./layouts.ts";

/** With the default election timeout. */
const requestTimeoutMs = 7000;

export const faults: readonly Disturbance[] = [
  {
    name: "slow-disk-flood",
    summary:
      "Each sync takes 300 ms, and a second program of the ordinary user writes 6 MB per second.",
    async run(trial) {
      const loader = await trial.grpc("app");
      for (const member of trial.cluster.members) slowDisk(trial, member, 300);
      const put = (bytes: number, rejection: RegExp): Promise<boolean> =>
        succeedsUnless(rejection, callOnce(loader, paths.put, putOf("/app/loaded", bytes)));
      // While a client is alone, only a lack of memory is a reason to reject it.
      const stored = await Promise.all(Array.from({ length: 2000 }, () => put(10_000, retryable)));
      for (let i = 0; i < 300; i++) {
        trial.repeat(400, () => sleep(i).then(() => put(20_000, overload)));
      }
      await trial.check();
      assert.ok(
        trial.leader.memoryBytes < 2 ** 30 || !stored.includes(false),
        "a burst of 20 MB was not stored completely",
      );
    },
  },
  {
    name: "hung-follower-disk",
    summary:
      "A follower's disk hangs while it sends the large responses of committed transactions.",
    async run(trial) {
      const prefix = await fillData(trial, 10_000, 1);
      const client = trial.client("batch", [trial.follower]);
      const observer = trial.client("batch", [trial.leader]);
      const count = 300;
      const denied: string[] = [];
      const burst = Array.from({ length: count }, (_, i) => {
        const key = `/batch/written/${i}`;
        const txn = client.txn().then(op.put(key, ""), op.get({ prefix }, { keysOnly: true }));
        return txn.commit().then(
          () => {},
          (error) => {
            if (!(error instanceof CallError && error.maybeApplied)) denied.push(key);
          },
        );
      });
      const written = async (): Promise<readonly string[]> =>
        (await observer.getAll({ prefix: "/batch/written/" })).pairs.map((pair) => pair.keyText());
      await trial.until(
        "no transaction has been committed",
        async () => (await written()).length > 0,
      );
      const heal = slowDisk(trial, trial.follower, 600_000);
      Object.assign(trial.truth, { failuresTolerated: 0, finding: /host2/ });
      await trial.check();
      heal();
      await trial.expect(
        "some transactions have no result",
        Promise.all(burst),
        3 * trial.deadlineMs,
      );
      const wrong = (await written()).filter((key) => denied.includes(key));
      assert.equal(wrong.length, 0, `${wrong.length} applied writes were reported as not applied`);
    },
  },
  {
    name: "slow-leader-store",
    summary:
      "The leader's store needs 5.5 s for a sync, and the followers' clients write values of 1.5 MB.",
    async run(trial) {
      slowDisk(trial, trial.leader, 5500, "/store");
      trial.allowMoreTime("backup", "compact");
      const request = putOf("/batch/large", 1_500_000);
      let written = 0;
      for (const member of trial.cluster.members.slice(1)) {
        const caller = await trial.grpc("batch", member);
        for (let i = 0; i < 6; i++) {
          trial.repeat(200, async () => {
            if (
              written < 400 &&
              (await succeedsUnless(overload, callOnce(caller, paths.put, request)))
            ) {
              written++;
            }
          });
        }
      }
      await trial.until("the store has not fallen behind", () => written >= 12);
      await trial.check();
    },
  },
  {
    name: "changed-memory-limit",
    summary: "The limit of the leader's control group changes to 1 GiB while it runs.",
    async run(trial) {
      const { leader } = trial;
      if (leader.group === undefined) {
        throw new Unavailable("changing the limit requires a control group");
      }
      const { group, memoryBytes } = leader;
      const change = (bytes: number): void => {
        group.setMemory(bytes);
        leader.memoryBytes = bytes;
      };
      change(2 ** 30);
      trial.cleanup.defer(() => change(memoryBytes));
      const follows = async (): Promise<boolean> =>
        (await leader.metric("quorlet_memory_budget_bytes")) === leader.memoryBytes;
      await trial.check(() => trial.until("the member's budget has not changed", follows));
    },
  },
  {
    name: "slow-link-flood",
    summary:
      "A client writes more than the links between the members carry, and takes a lock again meanwhile.",
    layout: proxiedPeers,
    async run(trial) {
      const greedy = await trial.grpc("batch");
      const bystander = await trial.grpc("team");
      const name = "/batch/job";
      const lease = await grant(greedy);
      const key = (await callMethod(greedy, paths.lock, { name, lease })).bytes("key");
      slowPeerLinks(trial, 20, 400_000);
      // Each write waits for seconds behind those that are already in the log.
      trial.allowMoreTime("lock", "compact");
      const request = putOf("/batch/loaded", 10_000);
      for (let i = 0; i < 200; i++) {
        trial.repeat(200, () => succeedsUnless(overload, callOnce(greedy, paths.put, request)));
      }
      trial.repeat(100, async () => {
        const startMs = performance.now();
        await callOnce(bystander, paths.put, putOf("/team/small", 1)).catch((error) => {
          const ms = Math.round(performance.now() - startMs);
          assert.ok(
            ms > 0.85 * requestTimeoutMs,
            `a small write failed after ${ms} ms: ${errorMessage(error)}`,
          );
        });
      });
      await trial.check(async () => {
        await sleep(500);
        const released = succeedsUnless(overload, callMethod(greedy, paths.unlock, { key }));
        await sleep(500);
        const [isGranted] = await Promise.all([
          succeedsUnless(overload, callMethod(greedy, paths.lock, { name, lease })),
          released,
        ]);
        assert.ok(
          !isGranted || (await range(greedy, { key })).count === 1,
          "a Lock overtook the Unlock before it",
        );
      });
    },
  },
  {
    name: "arbiter-disk-reserve",
    summary: "The arbiter's disk is at its reserve, which must not stop the writes.",
    layout: separateArbiterDisk,
    isLastOnCluster: true,
    async run(trial) {
      const caller = await trial.grpc("batch");
      const [, , arbiter] = trial.cluster.members;
      // On a small disk, the reserve is half of the store's size plus the free space.
      for (let i = 0; i < 40; i++) await write(caller, paths.put, putOf(`/batch/${i}`, 1_000_000));
      await trial.until(
        "the arbiter has not stored the keys",
        async () => (await arbiter.metric("etcd_mvcc_db_total_size_in_bytes")) >= 40_000_000,
      );
      // The space that the log returns is taken too.
      trial.repeat(500, async () => leaveFree(arbiter.dataDir, 20 * mebibyte));
      Object.assign(trial.truth, {
        // doctor checks an arbiter's disk only if it is given its address.
        doctorUrl: `${trial.leader.url},${arbiter.url}`,
        finding: /Problem: arbiter has reached the reserve/,
      });
      await trial.check();
    },
  },
  {
    name: "full-arbiter-disk",
    summary: "The arbiter's disk is full, and it has missed 12 MB of writes.",
    layout: separateArbiterDisk,
    isLastOnCluster: true,
    async run(trial) {
      const caller = await trial.grpc("batch");
      const [leader, , arbiter] = trial.cluster.members;
      const put = (): Promise<void> => write(caller, paths.put, putOf("/batch/large", 1_000_000));
      leaveFree(arbiter.dataDir, 0);
      // The log has preallocated some space.
      await trial.until(
        "the arbiter has not noticed its full disk",
        () => put().then(() => /no space left/.test(arbiter.output)),
        2 * trial.deadlineMs,
      );
      for (let i = 0; i < 12; i++) await put();
      Object.assign(trial.truth, { failuresTolerated: 0, finding: /Problem: .*arbiter/ });
      await trial.check(async () => {
        await sleep(1000);
        const sent = (): Promise<number> => leader.metric("etcd_network_peer_sent_bytes_total");
        const before = await sent();
        const startMs = performance.now();
        await sleep(3000);
        const bytesPerSec = Math.round(
          (1000 * ((await sent()) - before)) / (performance.now() - startMs),
        );
        assert.ok(
          bytesPerSec < 1e6,
          `the leader of a nearly idle cluster sends ${bytesPerSec} bytes per second`,
        );
      });
    },
  },
  {
    name: "unreadable-metrics",
    summary:
      "Proxies pass only gRPC: they close other connections, and then leave them unanswered.",
    layout: proxiedClients,
    async run(trial) {
      Object.assign(trial.truth, {
        doctorUrl: clientProxies.urls[0],
        isPartlyHidden: true,
        finding: /metrics/i,
      });
      for (const action of ["close", "ignore"] as const) {
        clientProxies.otherProtocols = action;
        await trial.check();
      }
    },
  },
];
