// Distributed cron: one of many workers leads, and runs each job at most once.
import { type Client, compare, type LeaderLoop, op } from "../../../src/quorlet.ts";

export interface Cron {
  /** Name of this worker. */
  readonly worker: string;
  /** Resolves when the next run is due, with its time as ISO text. */
  next(signal: AbortSignal): Promise<string>;
  run(at: string): Promise<void>;
}

export async function cron(client: Client, job: Cron): Promise<LeaderLoop> {
  await client.create("cron/last", "", { repeatable: true, retryForMs: 60_000 });
  return client.election("cron/leader").lead(job.worker, async ({ signal, held }) => {
    while (!signal.aborted) {
      const at = await job.next(signal);
      // Fails for a former leader, and for a run that is already claimed. An error skips the run.
      const claim = await client
        .txn()
        .if(held, compare("cron/last").value("<", at))
        .then(op.put("cron/last", at))
        .commit({ signal, retryForMs: 60_000 })
        .catch(() => undefined);
      if (claim?.succeeded) await job.run(at);
    }
  });
}
