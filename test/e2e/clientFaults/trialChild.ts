// Runs one row of the table in namespaces of its own, and prints its cells as JSON.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../../../src/client/client.ts";
import { retryTransient } from "../../support/turns.ts";
import { Lab } from "../hosts/lab.ts";
import { startClient } from "./clients.ts";
import { faults, markerValue } from "./faults.ts";
import { type ClientRecord, newsKey, type TimedRevision } from "./record.ts";
import { type Route, routes } from "./routes.ts";
import { TrialSite } from "./site.ts";
import type { Cell, TrialOptions } from "./table.ts";

const newsPauseMs = 100;
/** A client that has not continued after this time counts as stopped. */
const stallMsMax = 45_000;
const reliably = { retryForMs: 60_000, repeatable: true };

async function runTrial(options: TrialOptions): Promise<readonly Cell[]> {
  const { route: routeName, fault, clients, leaseTtlSec, observeSec } = options;
  const site = new TrialSite(await Lab.start(3));
  await site.start({ hasTunnels: routeName === "tunnels" });
  await site.makeLeader(fault.startsWith("follower") ? site.healthyHosts[0] : site.victim);

  const healthy = site.connectToHealthy();
  await healthy.put("marker", markerValue, reliably);
  const news: TimedRevision[] = [];
  void writeNews(healthy, news);

  const usedRoutes: Route[] = [];
  const records: ClientRecord[] = [];
  for (const name of clients) {
    const route = await routes[routeName](site);
    const record = startClient(name, { site, route, leaseTtlSec });
    usedRoutes.push(route);
    records.push(record);
    await waitUntilStarted(record, healthy);
  }

  const { members } = await healthy.memberList({ retryForMs: 60_000 });
  const victim = members.find(({ name }) => name === site.victim.memberName) ?? assert.fail();
  const faultMs = performance.now();
  await faults[fault](site, usedRoutes);
  await sleep(observeSec * 1_000);

  const last = await putNews(healthy);
  const newsSinceFault = news.filter(({ atMs }) => atMs > faultMs);
  await Promise.all(records.map((record) => waitUntilContinued(record, last)));
  for (const record of records) await checkKeys(record, healthy);
  return records.map((record) => record.toCell(faultMs, victim.id, newsSinceFault));
}

async function putNews(healthy: Client): Promise<TimedRevision> {
  const { header } = await healthy.put(newsKey, "", reliably);
  return { revision: header.revision, atMs: performance.now() };
}

async function writeNews(healthy: Client, news: TimedRevision[]): Promise<void> {
  for (;;) {
    news.push(await putNews(healthy));
    await sleep(newsPauseMs);
  }
}

async function waitUntilStarted(record: ClientRecord, healthy: Client): Promise<void> {
  const first = await putNews(healthy);
  await retryTransient(async () => {
    assert.deepEqual([...record.problems, ...record.listMissingWork(first)], []);
    if (record.duties.holdsLease) assert.ok(await hasLease(record, healthy));
  }, `the client ${record.client} starts`);
}

async function waitUntilContinued(record: ClientRecord, last: TimedRevision): Promise<void> {
  const check = (): void => {
    if (record.problems.length === 0) assert.deepEqual(record.listMissingWork(last), []);
  };
  await retryTransient(check, "the client continues", stallMsMax).catch(() => {
    record.problems.push(record.listMissingWork(last).join(", and "));
  });
}

async function hasLease({ client }: ClientRecord, healthy: Client): Promise<boolean> {
  const { pairs } = await healthy.getAll({ prefix: `lease/${client}` }, { retryForMs: 60_000 });
  return pairs.length > 0;
}

async function checkKeys(record: ClientRecord, healthy: Client): Promise<void> {
  const { client, duties, problems } = record;
  if (duties.holdsLease && !(await hasLease(record, healthy))) problems.push("its lease expired");

  const acknowledged = record.writes.map(({ key }) => key);
  const { pairs } = await healthy.getAll({ prefix: `${client}/` }, { retryForMs: 60_000 });
  const versions = new Map(pairs.map((pair) => [pair.keyText(), pair.version]));
  for (const key of acknowledged) {
    if (!versions.has(key)) problems.push(`its write of ${key} was lost`);
  }
  for (const [key, version] of versions) {
    if (version > 1) problems.push(`its write of ${key} was applied ${version} times`);
  }
}

// The hosts' namespaces are registered in a directory that only this process sees.
mkdirSync("/run/netns", { recursive: true });
execFileSync("mount", ["-t", "tmpfs", "none", "/run/netns"]);
execFileSync("ip", ["link", "set", "lo", "up"]);
// Every child process adds a listener.
process.setMaxListeners(100);
process.on("SIGTERM", () => process.exit(1));

console.log(JSON.stringify(await runTrial(JSON.parse(process.argv[2] ?? ""))));
process.exit();
