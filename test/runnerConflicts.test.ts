// The test command does not run a browser while another file changes the machine's addresses.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { type NetworkUse, networkUseOf, runWithoutConflicts } from "./support/runner/conflicts.ts";

const plain: NetworkUse = { changesAddresses: false, usesBrowser: false };
const lab: NetworkUse = { changesAddresses: true, usesBrowser: false };
const browser: NetworkUse = { changesAddresses: false, usesBrowser: true };

/** Starts a run of named items. Each runs until the test ends it. */
function startRun(useByName: Record<string, NetworkUse>, { jobs }: { jobs: number }) {
  const items = Object.entries(useByName).map(([name, use]) => ({ name, ...use }));
  const enders = new Map<string, () => void>();
  const finished = runWithoutConflicts(
    items,
    jobs,
    ({ name }) => new Promise((resolve) => enders.set(name, resolve)),
  );

  return {
    finished,
    running: () => [...enders.keys()],
    async end(name: string): Promise<void> {
      enders.get(name)?.();
      enders.delete(name);
      await setImmediate();
    },
  };
}

test("a file is recognized by whether it starts hosts or a browser", () => {
  assert.deepEqual(networkUseOf(["test/e2e/deploy/manual/runbooks.slow.test.ts"]), lab);
  assert.deepEqual(networkUseOf(["test/e2e/wire/clients/browser.slow.test.ts"]), browser);
  assert.deepEqual(networkUseOf(["test/ui/data.slow.test.ts"]), browser);
  // Its hosts are addresses of the loopback interface, which exist already.
  assert.deepEqual(networkUseOf(["test/e2e/hosts/loopbackLab.test.ts"]), plain);
});

test("a browser waits until no hosts run, and later files start meanwhile", async () => {
  const run = startRun({ lab1: lab, page: browser, lab2: lab, other: plain }, { jobs: 2 });
  assert.deepEqual(run.running(), ["lab1", "lab2"]);

  await run.end("lab1");
  assert.deepEqual(run.running(), ["lab2", "other"]);

  await run.end("lab2");
  assert.deepEqual(run.running(), ["other", "page"]);

  await run.end("other");
  await run.end("page");
  await run.finished;
});

test("hosts wait for a browser, and then use all jobs", async () => {
  const run = startRun({ page: browser, lab1: lab, lab2: lab }, { jobs: 2 });
  assert.deepEqual(run.running(), ["page"]);

  await run.end("page");
  assert.deepEqual(run.running(), ["lab1", "lab2"]);

  await run.end("lab1");
  await run.end("lab2");
  await run.finished;
});
