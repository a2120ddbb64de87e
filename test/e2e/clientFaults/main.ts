// Runs the table of clients and faults. While a majority serves, every client must continue by
// itself, keep its lease, receive every event, and have no write applied twice.
import { parseArgs } from "node:util";
import { errorMessage } from "../../../src/base/builtins.ts";
import { type Cell, clientNames, faultNames, listRows, type Row, routeNames } from "./table.ts";
import { findMissingTool, runTrial } from "./trial.ts";

const leaseTtlSec = 10;
/** A lease that is not renewed expires within this time, even after a change of leader. */
const observeSec = 14;

const usage = `Usage: npm run test:clients -- [--routes LIST] [--faults LIST] [--clients LIST]
                               [--jobs N] [--outage-max SECONDS]

Requires root. Each cell shows the client's longest time without a write, and
the longest delay of an event, in seconds.

  --jobs N        rows that run at the same time (default: 1)
  --outage-max N  also fail a cell with a longer time (default: no limit)

Routes:  ${routeNames.join(", ")}
Faults:  ${faultNames.slice(0, 5).join(", ")},
         ${faultNames.slice(5).join(", ")}
Clients: ${clientNames.join(", ")}`;

function parseList(flag: string, list: string | undefined, all: readonly string[]) {
  const names = list?.split(",") ?? all;
  const unknown = names.find((name) => !all.includes(name));
  if (unknown === undefined) return names;
  throw new Error(`--${flag} must list some of ${all.join(", ")}; received "${unknown}"`);
}

function parsePositive(flag: string, text: string): number {
  if (Number(text) > 0) return Number(text);
  throw new Error(`--${flag} must be a positive number; received "${text}"`);
}

function parseOptions() {
  const { values } = parseArgs({
    options: {
      routes: { type: "string" },
      faults: { type: "string" },
      clients: { type: "string" },
      jobs: { type: "string" },
      "outage-max": { type: "string" },
      help: { type: "boolean" },
    },
  });
  if (values.help) {
    console.log(usage);
    process.exit();
  }

  const routes = parseList("routes", values.routes, routeNames);
  const faults = parseList("faults", values.faults, faultNames);
  const clients = parseList("clients", values.clients, clientNames);
  const rows = listRows()
    .filter(({ route, fault }) => routes.includes(route) && faults.includes(fault))
    .map((row) => ({ ...row, clients: row.clients.filter((name) => clients.includes(name)) }))
    .filter((row) => row.clients.length > 0);
  if (rows.length === 0) throw new Error("none of the selected combinations exists");

  const jobs = parsePositive("jobs", values.jobs ?? "1");
  const outageMsMax = 1_000 * parsePositive("outage-max", values["outage-max"] ?? "Infinity");
  return { rows, jobs, outageMsMax };
}

const formatSeconds = (ms: number | undefined): string =>
  ms === undefined ? "-" : (ms / 1_000).toFixed(1);

/** @returns the number of cells that failed. */
async function runRow(row: Row, outageMsMax: number): Promise<number> {
  const lines = [`${row.route}, ${row.fault}`];
  const cells = await runTrial({ ...row, leaseTtlSec, observeSec }).catch((error): Cell[] => {
    lines.push(errorMessage(error));
    return row.clients.map((client) => ({ client, problems: ["not run"] }));
  });

  let failedCount = 0;
  for (const { client, problems, outageMs, delayMs, usedOtherMember } of cells) {
    const isSlow = Math.max(outageMs ?? 0, delayMs ?? 0) > outageMsMax;
    const failures = isSlow ? [...problems, "too slow"] : problems;
    if (failures.length > 0) failedCount++;

    const times = [outageMs, delayMs].map((ms) => formatSeconds(ms).padStart(6)).join("");
    const verdict = failures.length > 0 ? `FAILED: ${failures.join("; ")}` : "ok";
    const note = usedOtherMember ? " (it was using another member)" : "";
    lines.push(`  ${client.padEnd(10)}${times}  ${verdict}${note}`);
  }

  console.log(lines.join("\n"));
  return failedCount;
}

async function main(): Promise<void> {
  const { rows, jobs, outageMsMax } = parseOptions();
  const missing = findMissingTool();
  if (missing) throw new Error(missing);

  const waiting = [...rows];
  let failedCount = 0;
  const runWaiting = async (): Promise<void> => {
    for (let row = waiting.shift(); row !== undefined; row = waiting.shift()) {
      const count = await runRow(row, outageMsMax);
      failedCount += count;
    }
  };
  await Promise.all(Array.from({ length: Math.ceil(jobs) }, runWaiting));

  const cellCount = rows.reduce((sum, { clients }) => sum + clients.length, 0);
  console.log(`${cellCount - failedCount} passed, ${failedCount} failed`);
  if (failedCount > 0) process.exitCode = 1;
}

await main().catch((error) => {
  console.error(errorMessage(error));
  process.exitCode = 2;
});
