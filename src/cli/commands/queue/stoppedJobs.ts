// The commands queue retry and queue discard, for the jobs that are no longer offered.

import { badArguments, Failure } from "../../../admin/failure.ts";
import { type Command, command } from "../../command.ts";
import type { FlagTable } from "../../flags/clientSyntax.ts";
import { formatJobId, parseJobId } from "./jobText.ts";
import { readJobs } from "./list.ts";
import { type CallQueue, openQueue, parseQueueName } from "./openQueue.ts";

/** The jobs of a batch are changed at the same time, and so share the syncs of the log. */
const batchJobsMax = 32;

const allFlag = {
  all: { kind: "bool", help: "select all failed and invalid jobs" },
} as const satisfies FlagTable;

export const retry = createCommand("retry", "retried");
export const discard = createCommand("discard", "discarded");

function createCommand(action: "retry" | "discard", participle: string): Command {
  const usage = `queue ${action} takes the name of a queue, and either IDs or --all`;

  return command(allFlag, async ({ flags, ...call }) => {
    const name = parseQueueName(call, usage, Infinity);
    const named = new Set(call.words.slice(1).map(parseJobId));
    const hasIds = named.size > 0;
    if (hasIds === flags.all) throw badArguments(usage);

    const callQueue = await openQueue(call, name, ["simple", "json"]);
    const batches = flags.all ? await listStopped(callQueue) : toBatches([...named]);
    const missing: string[] = [];
    let count = 0;

    const change = async (id: string): Promise<void> => {
      const isChanged = await callQueue((queue, wait) => queue[action](id, wait));
      if (isChanged) count++;
      else if (hasIds) missing.push(id);
    };
    const summarize = (): string => `${count} ${count === 1 ? "job" : "jobs"} ${participle}`;

    for (const batch of batches) {
      const results = await Promise.allSettled(batch.map(change));
      const rejected = results.find((result) => result.status === "rejected");
      if (rejected === undefined) continue;

      if (count > 0) call.io.writeError(`${summarize()} before the error`);
      throw rejected.reason;
    }

    await call.print({
      simple: () => [summarize()],
      json: () => ({ [participle]: count, missing }),
    });
    if (missing.length > 0) {
      const ids = missing.map((id) => `\n  ${formatJobId(id)}`).join("");
      throw new Failure(`no failed or invalid job has these IDs:${ids}`);
    }
  });
}

/** All are listed before the first change, so a job that fails again at once is not selected twice. */
async function listStopped(callQueue: CallQueue): Promise<string[][]> {
  const failed = await Array.fromAsync(readJobs(callQueue, "failed"), ({ id }) => id);
  const invalid = await Array.fromAsync(readJobs(callQueue, "invalid"), ({ id }) => id);
  return [...toBatches(failed), ...toBatches(invalid)];
}

const toBatches = (ids: readonly string[]): string[][] =>
  Array.from({ length: Math.ceil(ids.length / batchJobsMax) }, (_, at) =>
    ids.slice(at * batchJobsMax, (at + 1) * batchJobsMax),
  );
