// A program that uses all features of one client at once. It runs one round for each load, during
// which it repeats all tasks, keeps all holdings, and has the history compacted.
import { EtcdError } from "../../../../src/base/errors.ts";
import type { Context } from "./context.ts";
import { holdings } from "./holdings.ts";
import type { Load } from "./loads.ts";
import { type Task, tasks } from "./tasks.ts";

export class BusyProgram {
  /** The names of the parts that have begun and not ended, which explain a hang. */
  readonly running = new Set<string>();
  readonly #context: Context;
  readonly #releases = new Map<string, () => Promise<void>>();
  #runCount = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  async start(): Promise<void> {
    for (const [name, acquire] of Object.entries(holdings)) {
      await this.#run(name, async () => {
        this.#releases.set(name, await acquire(this.#context));
      });
    }
  }

  async runRound(name: string, load: Load): Promise<void> {
    const { client, observer, outsider, ttlSec } = this.#context;

    await this.#run(name, async () => {
      await using spare = await client.lock(`spare-${name}`, { ttl: ttlSec });
      // Only the holdings and this lock began before the revision that is compacted.
      await outsider.put("round", name);
      await outsider.put("round", name);
      await outsider.catchUp();
      const { revision } = observer.history;

      const end = new AbortController();
      const repeated = Object.entries(tasks).map(([taskName, task]) =>
        this.#repeat(taskName, task, end.signal),
      );
      try {
        await outsider.compact(revision);
        await load(this.#context, spare);
      } finally {
        end.abort();
        await Promise.all(repeated);
      }
      // The traffic of the tasks leaves gaps between the grants, in which a starved timer fires.
      if (name === "grants") await load(this.#context, spare);
    });
  }

  async finish(): Promise<void> {
    const { observer, outsider } = this.#context;
    for (const [name, release] of this.#releases) await this.#run(name, release);

    await outsider.catchUp();
    observer.finish();
  }

  async #repeat(name: string, task: Task, end: AbortSignal): Promise<void> {
    const { sleep, draw, pauseMs } = this.#context;
    await sleep(draw(pauseMs));

    do {
      this.#runCount++;
      await this.#run(name, () => task(this.#context, `${name}-${this.#runCount}:`));
      await sleep(draw(2 * pauseMs));
    } while (!end.aborted);
  }

  async #run(name: string, run: () => Promise<void>): Promise<void> {
    const { observer } = this.#context;
    this.running.add(name);

    try {
      await run();
    } catch (error) {
      if (error instanceof EtcdError) observer.failUnlessFault(`${name} fails with "${error}"`);
      else observer.fail(`${name} throws "${error}"`);
    }
    this.running.delete(name);
  }
}
