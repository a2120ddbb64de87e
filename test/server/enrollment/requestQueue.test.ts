// The limits of concurrent requests for credentials.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  familyRequestsMax,
  RequestQueue,
  runningMax,
  waitingMax,
  waitMsMax,
} from "../../../src/server/enrollment/requestQueue.ts";

test("requests wait in order, within the limits of the queue, a family and the time", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const queue = new RequestQueue();
  const finishers: (() => void)[] = [];
  const run = (family: string): Promise<string> =>
    queue
      .run(family, () => new Promise<void>((resolve) => finishers.push(resolve)))
      .then(
        () => "served",
        (error) => error.message,
      );

  const runs = Array.from({ length: runningMax + waitingMax }, (_, at) =>
    run(at < familyRequestsMax ? "same" : `${at}`),
  );
  assert.match(await run("same"), /too many requests/);
  assert.match(await run("late"), /too many clients/);
  assert.equal(finishers.length, runningMax);

  finishers[0]?.();
  await runs[0];
  t.mock.timers.tick(waitMsMax);
  assert.match((await runs[runningMax + 1]) ?? "", /too many clients/);

  for (const finish of finishers) finish();
  assert.equal(await runs[runningMax], "served");
});
