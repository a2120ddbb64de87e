// Disturbances by clients that read much, slowly or not at all.
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { keepEvicting } from "../../../../bench/conditions/pageCache.ts";
import { callOnce, inParallel, paths, range } from "../../../../bench/load/requests.ts";
import { encodeUsage } from "../../../../src/client/kv/usage.ts";
import { SortOrder } from "../../../../src/protocol/proto/kv.ts";
import { usageDefaults, usagePath } from "../../../../src/protocol/usage/report.ts";
import { succeeds } from "../../../support/servers/setupHost.ts";
import type { Disturbance } from "../trial.ts";
import {
  fillData,
  http2Session,
  openCall,
  overload,
  putOf,
  rangeOf,
  readSlowly,
  retryable,
  succeedsUnless,
  unreadJsonLists,
} from "./calls.ts";

export const readers: readonly Disturbance[] = [
  {
    name: "many-lists",
    summary: "60 clients list 10 MB at once.",
    async run(trial) {
      const request = rangeOf(await fillData(trial, 1000, 10_000));
      const clients = await Promise.all(Array.from({ length: 60 }, () => trial.grpc("batch")));
      await trial.check(() =>
        Promise.all(
          clients.map((client) =>
            succeedsUnless(retryable, callOnce(client, paths.range, request)),
          ),
        ),
      );
    },
  },
  {
    name: "usage-reports",
    summary: "A client keeps 32 usage reports of 50,000 keys running, while an operator runs du.",
    async run(trial) {
      const prefix = await fillData(trial, 50_000, 1);
      const caller = await trial.grpc("batch");
      const request = encodeUsage({ ...usageDefaults, prefix, serializable: false });
      let count = 0;
      for (let i = 0; i < 32; i++) {
        trial.repeat(10, async () => {
          if (await succeedsUnless(retryable, callOnce(caller, usagePath, request))) count++;
        });
      }
      await trial.until("no report has finished", () => count > 0);
      const { cluster, leader } = trial;
      await trial.check(() =>
        trial.expect(
          "du has not finished",
          succeeds(
            cluster.command(["du", `--data-dir=${leader.dataDir}`, "--command-timeout=60s"]),
          ),
        ),
      );
    },
  },
  {
    name: "slow-sorted-list",
    summary: "A client lists 80,000 keys in descending order, and reads 50 kB per second.",
    async run(trial) {
      const request = rangeOf(await fillData(trial, 80_000, 20), { sort_order: SortOrder.descend });
      const stream = openCall(http2Session(trial, "batch"), paths.range, request);
      readSlowly(stream, 50_000);
      await trial.expect("the sorted list has not begun", once(stream, "data"));
      await trial.check();
    },
  },
  {
    name: "paused-readers",
    summary:
      "A gRPC and a JSON client stop reading lists of 20 MB, while a team empties its full prefix.",
    async run(trial) {
      const prefix = await fillData(trial, 40, 500_000);
      const { root } = trial.cluster;
      const team = await trial.grpc("team");
      const put = (): Promise<boolean> =>
        succeedsUnless(/quota/, callOnce(team, paths.put, putOf("/team/key", 100_000)));
      await root.quotas.set("/team/", { bytes: "500kB" });
      const stream = openCall(http2Session(trial, "batch"), paths.range, rangeOf(prefix));
      await trial.expect("the gRPC list has not begun", once(stream, "readable"));
      await unreadJsonLists(trial, prefix, 1);
      await trial.until("the team has not reached its quota", async () => !(await put()));
      await root.delete({ prefix: "/team/" });
      await trial.check(() => trial.until("the team's emptied prefix is still full", put));
    },
  },
  {
    name: "stalled-sockets",
    summary: "150 gRPC clients with large windows list 4 MB, and stop reading their sockets.",
    async run(trial) {
      const request = rangeOf(await fillData(trial, 40, 100_000));
      await trial.check(async () => {
        for (let i = 0; i < 150; i++, await sleep(20)) {
          const client = await trial.grpc("batch");
          client.call(paths.range, request, () => {});
          client.flush();
          client.pause();
        }
        await sleep(2000);
      });
    },
  },
  {
    name: "unread-json",
    summary: "150 JSON clients list 40 MB over HTTP/1.1, and stop reading.",
    async run(trial) {
      const prefix = await fillData(trial, 400, 100_000);
      const begun = await unreadJsonLists(trial, prefix, 150);
      // The responses are built one after another, so the row lasts while more of them begin.
      await trial.check(async () => {
        for (let count = 0; count < begun(); await sleep(3000)) count = begun();
      });
    },
  },
  {
    name: "cold-store",
    summary: "20 clients get random keys of a store of 60 MB that is not in the page cache.",
    async run(trial) {
      const count = 600;
      const prefix = await fillData(trial, count, 100_000);
      await trial.untilBackedUp();
      trial.cleanup.use(await keepEvicting(trial.leader.dataDir, [trial.leader.child.pid]));
      let served = 0;
      for (let i = 0; i < 20; i++) {
        const caller = await trial.grpc("batch");
        trial.repeat(20, async () => {
          const key = Buffer.from(`${prefix}${randomInt(count)}`);
          if (await succeedsUnless(overload, range(caller, { key }))) served++;
        });
      }
      // Several gets of each client show that they continue. Their rate depends on the disk.
      const isServed = (): boolean => served >= 200;
      await trial.check(() => trial.until("the gets have stalled", isServed, 4 * trial.deadlineMs));
    },
  },
  {
    name: "many-connections",
    summary: "700 clients connect to a member with --max-client-connections 10000.",
    layout: { flags: ["--max-client-connections=10000"] },
    async run(trial) {
      const count = 700;
      const key = Buffer.from("/batch/key");
      let served = 0;
      await inParallel(count, 20, () =>
        trial
          .grpc("batch")
          .then((caller) => range(caller, { key }))
          .then(
            () => served++,
            () => {},
          ),
      );
      await trial.check();
      assert.equal(served, count, `${served} of ${count} clients were served`);
    },
  },
];
