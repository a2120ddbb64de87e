// Distributed cron: of many workers one leads, and runs each job once. A leader that stood still and does not know yet
// that another one took over can claim nothing any more.
import { type Client, compare, op } from "../../../src/quorlet.ts";

export interface Cron {
  /** Name of this worker. */
  readonly worker: string;
  /** Resolves when the next run is due, with its time as ISO text. */
  next(): Promise<string>;
  run(at: string): Promise<void>;
}

/** Takes part until `signal` is aborted. */
export async function cron(client: Client, job: Cron, signal: AbortSignal): Promise<void> {
  await client.create("cron/last", "", { repeatable: true, retryForMs: 60_000 });
  while (!signal.aborted) {
    const leadership = await client
      .election("cron/leader")
      .campaign(job.worker, { ttl: 10, signal });
    while (!signal.aborted && !leadership.lost.aborted) {
      const at = await job.next();
      // Fails for a former leader, and for a run that is already claimed. Each run happens once, or not at
      // all if its worker dies after this point.
      const { succeeded } = await client
        .txn()
        .if(leadership.held, compare("cron/last").value("<", at))
        .then(op.put("cron/last", at))
        .commit({ repeatable: true, retryForMs: 60_000 });
      if (succeeded) await job.run(at);
    }
    await leadership.resign();
  }
}
