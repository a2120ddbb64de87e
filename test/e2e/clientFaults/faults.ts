// The faults of the table. Each hits the first host, and lasts until the end of the trial.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { succeeds } from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";
import type { Route } from "./routes.ts";
import { clusterName, type TrialSite } from "./site.ts";
import type { FaultName } from "./table.ts";

/** The value of a write that every trial makes before its clients start. */
export const markerValue = "this entry will be damaged";

type Fault = (site: TrialSite, routes: readonly Route[]) => Promise<void>;

export const faults: Record<FaultName, Fault> = {
  killed: ({ victim }) => victim.child.kill9(),
  frozen: freeze,
  "follower-frozen": freeze,
  "cut-off": cutOff,
  "follower-cut-off": cutOff,
  removed: remove,
  "under-repair": restartWithDamagedLog,
  "packets-vanish": dropOpenConnections,
  "name-hangs": loseHostAndName,
};

async function freeze({ victim }: TrialSite): Promise<void> {
  process.kill(victim.child.pid, "SIGSTOP");
}

async function cutOff({ lab, victim, healthyHosts }: TrialSite): Promise<void> {
  for (const { number } of healthyHosts) {
    await Promise.all([lab.cut(victim.number, number), lab.cut(number, victim.number)]);
  }
}

async function remove({ victim, healthyHosts }: TrialSite): Promise<void> {
  await succeeds(healthyHosts[0].quorlet(["member", "remove", victim.memberName]));
}

/** The member returns without a link to its peers, so its repair does not end. */
async function restartWithDamagedLog(site: TrialSite, routes: readonly Route[]): Promise<void> {
  const { victim } = site;
  await victim.child.kill9();
  await cutOff(site);

  const files = readdirSync(victim.dataDir, { recursive: true, encoding: "utf8" });
  const log = files.find((name) => name.endsWith("0000000001.wal")) ?? assert.fail("no log file");
  const bytes = readFileSync(join(victim.dataDir, log));
  bytes.write("XXXX", bytes.indexOf(markerValue));
  writeFileSync(join(victim.dataDir, log), bytes);

  victim.launch(["serve", `--data-dir=${victim.dataDir}`]);
  await victim.says(/the log is damaged/);
  await retryTransient(
    () => succeeds(victim.quorlet(["endpoint", "status"])),
    "the member responds",
  );
  for (const route of routes) route.reset?.();
}

/** As when a firewall or NAT forgets its state, new connections to the member work. */
async function dropOpenConnections({ victim }: TrialSite): Promise<void> {
  const query = ["-Htn", "state", "established", "dst", victim.address];
  const lines = execFileSync("ss", query, { encoding: "utf8" }).trim().split("\n");
  const ports = lines.map((line) => /:(\d+) /.exec(line)?.[1] ?? assert.fail("no connection"));

  const chain = (hook: string, field: string): string =>
    `chain ${hook} { type filter hook ${hook} priority 0; tcp ${field} { ${ports} } drop; };`;
  execFileSync("nft", [`table ip lost { ${chain("output", "sport")} ${chain("input", "dport")} }`]);
}

/** The site's name server is lost with its host. */
async function loseHostAndName({ names, victim }: TrialSite): Promise<void> {
  names.hangingNames.add(victim.dnsName);
  names.hangingNames.add(clusterName);
  await victim.child.kill9();
}
