// The examples, while everything goes wrong that can be given a name.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { CallError, type Client } from "../../../src/quorlet.ts";
import { type FaultName, type TestCluster, testCluster } from "../../../src/testing.ts";
import { turnsUntil } from "../../support/turns.ts";
import { type Cron, cron } from "./cron.ts";
import { addressesOf, announce } from "./discovery.ts";
import { changeSettings, followSettings, type Settings } from "./liveConfig.ts";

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
    // Nothing can be done while no member responses.
    if (name === "clusterCrash") await fault.heal();
    await meanwhile(name);
    await fault.heal();
  }
}

/** Runs `work` until the test is over; what its own signal ended is no failure. */
function background(
  work: (client: Client, signal: AbortSignal) => Promise<void>,
): () => Promise<void> {
  const ending = new AbortController();
  const client = run.client();
  const done = work(client, ending.signal).catch((error: unknown) => {
    if (!(error instanceof CallError && error.reason === "aborted")) throw error;
  });
  return async () => {
    ending.abort();
    await done;
    client.close();
  };
}

test("the discovery example lists the live services during cluster faults", async () => {
  const service = "web";
  const names = ["10.0.0.1:80", "10.0.0.2:80"];
  const services = names.map((address) =>
    background((client, signal) => announce(client, { service, address }, signal)),
  );
  let seen: readonly string[] = [];
  const reader = background(async (client, signal) => {
    for await (const addresses of addressesOf(client, service, signal)) seen = [...addresses];
  });
  const sees = (wanted: readonly string[], when: string): Promise<void> =>
    turnsUntil(() => seen.toSorted().join() === wanted.join(), when);
  await sees(names, "all are there");
  await runDuringFaults(async (name) => {
    const address = `10.0.1.${faults.indexOf(name)}:80`;
    const leave = background((client, signal) => announce(client, { service, address }, signal));
    await sees([...names, address], `${name}: one comes`);
    await leave();
    await sees(names, `${name}: one leaves`);
  });
  for (const leave of services) await leave();
  await sees([], "all are gone");
  await reader();
});

test("the configuration example delivers every change in order during cluster faults", async () => {
  const seen: Settings[] = [];
  const reader = background((client, signal) =>
    followSettings(client, (settings) => void seen.push(settings), signal),
  );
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
  await reader();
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
  const workers = ["a", "b", "c"].map((worker) =>
    background((client, signal) => cron(client, job(worker), signal)),
  );
  const goesOn = async (when: string): Promise<void> => {
    const wanted = runs.length + 5;
    await turnsUntil(() => runs.length >= wanted, when);
  };
  await goesOn("the first runs");
  await runDuringFaults(goesOn);
  for (const leave of workers) await leave();
  assert.deepEqual(runs, [...new Set(runs)].toSorted());
});
