// Measures what the manual says about the dashboard, on three members of `quorlet dev`.
//   node .build/test/ui/figures.js cpu|frames|keys
import { setTimeout as sleep } from "node:timers/promises";
import { usageOf } from "../../bench/measure/usage.ts";
import { connect } from "../../src/client/connect.ts";
import { op } from "../../src/client/txn.ts";
import { Server } from "../support/server.ts";
import { launch, Tab } from "./browser.ts";

const warmUpMs = 3_000;
const measuredMs = 8_000;
const keyCount = 1_000_000;

const measure = new Map(Object.entries({ cpu, frames, keys })).get(process.argv[2] ?? "");
if (measure === undefined) throw new RangeError("what to measure: cpu, frames or keys");
await using server = await Server.start();
const url = `http://${server.endpoints[0]}/ui/#/`;
const client = connect(server.endpoints);
const browser = await launch();
try {
  await measure();
} finally {
  client.close();
  await browser.close();
}

async function cpu(): Promise<void> {
  // A process that has just started still compiles and collects.
  await sleep(6 * warmUpMs);
  await printCpu("before any page");
  {
    await using tab = await Tab.open(browser, url);
    await tab.sees("3 of 3 up");
    await printCpu("with one page");
  }
  await printCpu("after it is closed");
}

async function printCpu(when: string): Promise<void> {
  await sleep(warmUpMs);
  const before = usageOf(server.pids);
  await sleep(measuredMs);
  const { userMs, systemMs } = usageOf(server.pids);
  const share = (userMs + systemMs - before.userMs - before.systemMs) / measuredMs;
  console.log(`${when}: ${(100 * share).toFixed(1)} % of a core for all three members`);
}

async function frames(): Promise<void> {
  await using tab = await Tab.open(browser, url);
  const startMs = performance.now();
  let [sent, answered] = [0, 0];
  const timer = setInterval(() => {
    // One put for each millisecond. Those that fail do not count.
    while (sent < performance.now() - startMs)
      client.put(`load/${sent++ % 5_000}`, "value").then(
        () => answered++,
        () => {},
      );
  }, 10);
  for (const view of ["cluster", "watch/load/", "keys/load/1"]) {
    await tab.page.goto(url + view);
    await sleep(warmUpMs);
    const before = answered;
    const rate = await frameRate(tab);
    console.log(
      `${view}: ${rate}, at ${Math.round((1000 * (answered - before)) / measuredMs)} puts a second`,
    );
  }
  clearInterval(timer);
}

/** @param eachFrame a statement for the page. */
async function frameRate({ page }: Tab, eachFrame = ""): Promise<string> {
  const times = await page.evaluate<number[]>(`(async () => {
    const times = [];
    do {
      times.push(await new Promise(requestAnimationFrame));
      ${eachFrame};
    } while (times.at(-1) - times[0] < ${measuredMs});
    return times;
  })()`);
  const gaps = times.slice(1).map((time, i) => time - (times[i] ?? 0));
  const rate = (1000 * gaps.length) / gaps.reduce((sum, gap) => sum + gap);
  return `${rate.toFixed(1)} frames a second, the longest ${Math.max(...gaps).toFixed(0)} ms`;
}

async function keys(): Promise<void> {
  let next = keyCount;
  async function fill(): Promise<void> {
    while (next < 2 * keyCount)
      await client
        .txn()
        .then(...Array.from({ length: 125 }, () => op.put(`many/${next++}`, "value")))
        .commit();
  }
  await Promise.all(Array.from({ length: 16 }, fill));
  await using tab = await Tab.open(browser, `${url}keys`);
  await tab.sees("1,000,000");
  await sleep(warmUpMs);
  async function printTime(what: string, act: () => Promise<void>, text: string): Promise<void> {
    const startMs = performance.now();
    await act();
    await tab.page.locator(".tree").getByText(text).waitFor();
    console.log(`${what}: ${(performance.now() - startMs).toFixed(0)} ms`);
  }
  await printTime(
    "opening the folder",
    () => tab.page.getByRole("tree").press("Enter"),
    `${keyCount}`,
  );
  console.log(
    `scrolling: ${await frameRate(tab, "document.querySelector('.tree').scrollTop += 60")}`,
  );
  await printTime(
    "finding the last key",
    () => tab.field("Search").fill(`${next - 1}`),
    `many/${next - 1}`,
  );
}
