// The examples, while everything goes wrong that can be given a name.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { CallError } from "../../../src/quorlet.ts";
import { type FaultName, type TestCluster, testCluster } from "../../../src/testing.ts";
import { turnsUntil } from "../../support/turns.ts";
import { type Cron, cron } from "./cron.ts";
import { addressesOf, announce } from "./discovery.ts";
import { changeSettings, type Settings, viewSettings } from "./liveConfig.ts";

const faults: readonly FaultName[] = [
  "leaderCrash",
  "leaderPause",
  "leaderPartition",
  "leaseExpiry",
  "compaction",
  "clusterCrash",
];

let run: TestCluster;

before(async () => {
  run = await testCluster(undefined, { members: 3 });
});

after(() => run.close());

/** Each fault for as long as `meanwhile` takes. */
async function runDuringFaults(meanwhile: (name: FaultName) => Promise<void>): Promise<void> {
  for (const name of faults) {
    // Not every example has a lease at all times.
    if (name === "leaseExpiry") await run.client().lease({ ttl: 600 });
    const fault = await run.injectFault(name);
    // Nothing can be done while no member responds.
    if (name === "clusterCrash") await fault.heal();
    await meanwhile(name);
    await fault.heal();
  }
}

test("the discovery example lists the live services during cluster faults", async () => {
  const names = ["10.0.0.1:80", "10.0.0.2:80"];
  const services = await Promise.all(names.map((name) => announce(run.client(), "web", name)));
  await using addresses = await addressesOf(run.client(), "web");
  const sees = (wanted: readonly string[], when: string): Promise<void> =>
    turnsUntil(() => [...addresses.keys()].toSorted().join() === wanted.join(), when);
  await sees(names, "all are there");

  await runDuringFaults(async (name) => {
    const address = `10.0.1.${faults.indexOf(name)}:80`;
    const added = await announce(run.client(), "web", address);
    await sees([...names, address], `${name}: one comes`);
    await added.close();
    await sees(names, `${name}: one leaves`);
  });

  for (const service of services) await service.close();
  await sees([], "all are gone");
});

test("the configuration example delivers every change in order during cluster faults", async () => {
  const seen: Settings[] = [];
  await using view = await viewSettings(run.client());
  view.on("change", () => seen.push(view.get("web") ?? assert.fail("no settings")));
  const client = run.client();
  let changes = 0;
  let unsure = 0;

  await runDuringFaults(async () => {
    const writers = Array.from({ length: 4 }, async () => {
      try {
        const more = (old: Settings): Settings => ({ ...old, requestsMax: old.requestsMax + 1 });
        await changeSettings(client, more);
        changes++;
      } catch (error) {
        assert.ok(error instanceof CallError && error.maybeApplied, String(error));
        unsure++;
      }
    });
    await Promise.all(writers);
    await turnsUntil(() => (seen.at(-1)?.requestsMax ?? 0) >= changes, "the last one is seen");
  });

  const counts = seen.map(({ requestsMax }) => requestsMax);
  assert.deepEqual(
    counts,
    counts.toSorted((a, b) => a - b),
  );
  const last = counts.at(-1) ?? 0;
  assert.ok(
    last >= changes && last <= changes + unsure,
    `${last}: ${changes} and ${unsure} unsure`,
  );
  client.close();
});

test("the cron example runs no job twice when its leader changes", async () => {
  const runs: string[] = [];
  let minutes = 0;
  const job = (worker: string): Cron => ({
    worker,
    // A run is always due: each claim waits for the cluster, so one is under way at every fault.
    next: async () => new Date(++minutes * 60_000).toISOString(),
    run: async (at) => void runs.push(at),
  });
  const workers = await Promise.all(["a", "b", "c"].map((name) => cron(run.client(), job(name))));
  const goesOn = async (when: string): Promise<void> => {
    const wanted = runs.length + 5;
    await turnsUntil(() => runs.length >= wanted, when);
  };

  await goesOn("the first runs");
  await runDuringFaults(goesOn);
  for (const worker of workers) await worker.close();

  assert.deepEqual(runs, [...new Set(runs)].toSorted());
});
