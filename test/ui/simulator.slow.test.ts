// The page plays the runs of the real simulator.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { Cluster } from "../../src/cluster/cluster.ts";
import { type Doubles, override } from "../../src/simulator/doubles.ts";
import { Recorder, recordSeed } from "../../src/simulator/recorder.ts";
import { runSeed } from "../../src/simulator/runSeed.ts";
import { recordTour } from "../../src/simulator/tour.ts";
import { deriveClusterEvents } from "../../src/ui/drawing/clusterEvents.ts";
import { launch, skip, Tab } from "./browser.ts";

/** QUORLET_PAGE_SEEDS=50 compares more of them. */
const seedCount = Number(process.env.QUORLET_PAGE_SEEDS ?? 2);
/** The browser of a busy machine would need minutes for the longest seeds. */
const traceLinesMax = 40_000;

/** @returns undefined for a seed that is too long. */
function traceOf(seed: number): readonly string[] | undefined {
  const lines: string[] = [];
  runSeed(seed, { traceSink: (line) => assert.ok(lines.push(line) <= traceLinesMax, "too long") });
  return lines.length <= traceLinesMax ? lines : undefined;
}

/** Runs before the page's own script, and records the responses of its workers. */
const keepRecordings = `Worker = class extends Worker {
  constructor(...args) {
    super(...args);
    this.addEventListener("message", ({ data }) => { window.recording = data; });
  }
}`;

const digestOf = (text: string): string => createHash("sha256").update(text).digest("hex");

/** Members fail at the hundredth frame. */
function failingLinks(): Doubles {
  let frames = 0;
  return {
    link: (link) =>
      override(link, {
        send(to, frame) {
          if (++frames === 100) throw new Error("planted");
          return link.send(to, frame);
        },
      }),
  };
}

const failedRun = (recorder?: Recorder) =>
  recordSeed(
    1,
    { doubles: failingLinks(), config: (config) => ({ ...config, members: 3, relay: 0 }) },
    recorder,
  );

test("a recording over the size limit keeps its most recent steps", () => {
  const whole = failedRun();
  const cut = failedRun(new Recorder(20));
  assert.match(whole.failure ?? "", /throws Error: planted/);
  assert.ok(cut.steps.length <= 20 && cut.droppedSteps > 0);
  assert.deepEqual(cut.steps, whole.steps.slice(cut.droppedSteps));
});

test("each chapter of the tour shows the events that it describes", () => {
  const { steps, chapters } = recordTour();
  const [, , split = [], healed = []] = chapters.map(({ last }) => steps[last]?.members);
  assert.equal(split.filter(({ raft }) => raft && raft.last > raft.commit).length, 1);
  assert.equal(new Set(healed.map(({ raft }) => `${raft?.tail} ${raft?.commit}`)).size, 1);
});

test("the tour reports that the leader has lost its role when it crashes, and only then", () => {
  const events = deriveClusterEvents(recordTour().steps);
  const crash = events.find(({ text }) => text.endsWith(" is down")) ?? assert.fail();
  const lossText = crash.text.replace("is down", "is no longer the leader");
  const restart = events.find(({ text }) => text === crash.text.replace("is down", "recovered"));

  const losses = events.filter(
    ({ text, position }) => text === lossText && position <= (restart ?? assert.fail()).position,
  );
  assert.deepEqual(
    losses.map(({ position }) => position),
    [crash.position],
  );
});

test("the simulator runs in the browser", { skip }, async (t) => {
  await using cluster = await Cluster.start({ members: 1, ui: "read" });
  const browser = await launch();
  t.after(() => browser.close());
  await using tab = await Tab.open(browser, "about:blank");
  const { page } = tab;
  await page.addInitScript(keepRecordings);
  await page.goto(`http://${cluster.endpoints[0]}/ui/#/simulator`);

  async function run(seed: number | string): Promise<void> {
    await tab.field("Seed").fill(`${seed}`);
    await tab.field("Seed").press("Enter");
  }

  await t.test("the tour steps forward and backward, and plays a chapter", async () => {
    await tab.button("Step").click();
    await tab.waitForText("Step 2 of");

    await tab.field("Time").press("ArrowLeft");
    await tab.waitForText("Step 1 of");

    await tab.field("Speed").selectOption({ label: "3×" });
    await tab.button("2. Leader failover").click();
    await tab.waitForText("its heartbeats stop");
    await tab.waitForText(/m\d is down/, "Events");
    await tab.card("Events").getByText("is leader in term").nth(1).waitFor();
  });

  await t.test("the address holds the step, and another run does not inherit it", async () => {
    await page.goto(page.url().replace(/(\?.*)?$/, "?step=40"));
    await tab.waitForText("Step 40 of");
    await tab.button("Step").click();
    await page.waitForURL(/\?step=41$/);

    await using copy = await Tab.open(browser, page.url());
    await copy.waitForText("Step 41 of");

    await run("none");
    await page.waitForURL(/\/none$/);
  });

  await t.test("a seed produces the same trace in the browser as in Node.js", async () => {
    for (let seed = 1, compared = 0; compared < seedCount; seed++) {
      const lines = traceOf(seed);
      if (lines === undefined) continue;
      compared++;

      await run(seed);
      await tab.card(`Seed ${seed}`).waitFor();
      assert.equal(await page.evaluate("recording.failure"), undefined, `seed ${seed}`);
      const trace = await page.evaluate<string>(
        "recording.steps.flatMap(({ lines }) => lines).join()",
      );
      assert.equal(digestOf(trace), digestOf(lines.join()), `seed ${seed}`);
    }

    await run("x");
    await tab.waitForText("The seed must be a non-negative integer.");
  });

  await t.test("a seed that fails opens at the failing step", async () => {
    // No seed fails with correct code, so the browser receives a Raft whose quorum is one member.
    await page.route("**/simulator.js", async (route) => {
      const script = await (await route.fetch()).text();
      const body = script.replaceAll(/Math\.floor\([\w$]+\/2\)\+1/g, "1");
      await route.fulfill({ contentType: "text/javascript", body });
    });
    await page.reload();

    // The bug has no effect on a seed with one member.
    let failure: string | undefined;
    for (let seed = 1; failure === undefined; seed++) {
      assert.ok(seed <= 50, "a seed finds the bug");
      if (traceOf(seed) === undefined) continue;

      await run(seed);
      await tab.card(`Seed ${seed}`).waitFor();
      failure = await page.evaluate<string | undefined>("recording.failure");
    }

    const alert = (await page.getByRole("alert").textContent()) ?? "";
    assert.equal(alert.replace(/^Failed at [\d.]+ s\. /, ""), failure);
    await tab.waitForText(/Step ([\d,]+) of \1 /);
    await tab.waitForText(failure, "Trace");
    assert.equal(await page.getByText("all checks passed").count(), 0);
  });
});
