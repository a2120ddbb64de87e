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
      // Who leads no more is refused, and so is a run that was claimed before: each happens once, or not at all when
      // its worker dies behind this.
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
