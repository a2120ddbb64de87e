// Disturbances by the producers and workers of job queues.
import type { Job } from "../../../../src/quorlet.ts";
import type { Disturbance, Trial } from "../trial.ts";
import { succeedsUnless } from "./calls.ts";

/** Runs a worker until the row ends. */
function startWorker(
  trial: Trial,
  user: "batch" | "team",
  handler: (job: Job<string>) => unknown,
): void {
  const queue = trial.client(user).queue(`/${user}/queue`);
  const options = { concurrency: 4, attemptsMax: Infinity, signal: trial.signal, onError() {} };
  trial.repeat(0, () => queue.work(handler, options));
}

export const queues: readonly Disturbance[] = [
  {
    name: "failing-jobs",
    summary:
      "Ten workers keep returning one job of 1 MB, and keep failing another without a delay.",
    async run(trial) {
      const queue = trial.client("batch").queue("/batch/queue");
      await queue.push("returning".padEnd(1e6));
      await queue.push("failing".padEnd(1e6));

      let isFinished = false;
      const handle = async (job: Job<string>): Promise<void> => {
        if (job.value.startsWith("returning")) return await job.release();
        if (job.value.startsWith("failing")) return await job.fail("refused", { delay: 0 });
        await job.done();
        isFinished = true;
      };
      for (let count = 0; count < 10; count++) startWorker(trial, "batch", handle);

      await trial.check(async () => {
        await queue.push("ordinary");
        await trial.until("a job behind the failing ones is not finished", () => isFinished);
      });
    },
  },
  {
    name: "queue-at-its-quota",
    summary: "A team keeps its quota of keys full with plain puts of jobs, beside a worker.",
    async run(trial) {
      const team = trial.client("team");
      await trial.cluster.root.quotas.set("/team/", { keys: 100 });
      let runCount = 0;
      startWorker(trial, "team", () => runCount++);
      await team.queue("/team/queue").push("first");

      let putCount = 0;
      let refusalCount = 0;
      for (let producer = 0; producer < 16; producer++) {
        trial.repeat(1, async () => {
          const put = team.put(`/team/queue/jobs/${1e9 + putCount++}`, "job");
          if (!(await succeedsUnless(/quota exceeded/, put))) refusalCount++;
        });
      }

      await trial.until("the quota has not been reached", () => refusalCount > 0);
      const wanted = runCount + 20;
      await trial.check(() => trial.until("the queue does not drain", () => runCount >= wanted));
    },
  },
];
