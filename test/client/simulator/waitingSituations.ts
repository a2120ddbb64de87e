// Situations in which calls must wait, or be sent again, instead of failing.
import type { Prng } from "../../../src/base/prng.ts";
import type { Client } from "../../../src/client/client.ts";
import { runConcurrently } from "./busy/context.ts";
import type { ModelStore } from "./busy/store.ts";
import type { ModelCluster } from "./cluster.ts";
import type { Program } from "./program.ts";
import type { ProxyOptions } from "./proxy.ts";
import { pick } from "./scenario.ts";
import type { VirtualTime } from "./virtualTime.ts";

export interface Stage {
  readonly time: VirtualTime;
  readonly cluster: ModelCluster;
  readonly store: ModelStore;
  readonly program: Program;
  readonly random: Prng;
  fail(message: string): void;
}

export interface Situation {
  readonly name: string;
  readonly proxy?: ProxyOptions;
  play(stage: Stage): Promise<void>;
}

const forwarding: ProxyOptions = { deadStatus: 502, filter: "forwards" };
const retiring: ProxyOptions = { ...forwarding, requestsMax: 20, memberDelayMs: 50 };

const waitingCalls: readonly ((client: Client) => Promise<unknown>)[] = [
  (client) => client.lease({ ttl: 10 }).then((lease) => lease.revoke({ timeoutMs: 300_000 })),
  (client) => client.lock("lock").then((lock) => lock.unlock()),
  (client) => client.election("election").campaign("value"),
  (client) => client.semaphore("semaphore", 2).acquire(),
  (client) => client.queue("queue").push("job"),
  (client) => client.queue("queue").take({ ttl: 300 }),
  (client) => client.register("registered", "up"),
  (client) => client.follow("followed").next(),
];

/** The outage begins during any step of the calls, and is longer than the timeout of a request. */
async function outlastSilence({ time, cluster, program, random, fail }: Stage): Promise<void> {
  const client = program.start();
  const held = await client.lock("held");
  const beginMsMax = 20;
  // The calls then need a login.
  if (random.oneIn(2)) cluster.expireTokens();

  const calls = runConcurrently(waitingCalls.length, async (index) => {
    await time.sleep(random.integer(beginMsMax));
    await waitingCalls[index]?.(client);
  });
  const outage = async (): Promise<void> => {
    await time.sleep(random.integer(beginMsMax));
    cluster.setConditions(cluster.members, "frozen");
    let isReleased = false;
    const release = async (): Promise<void> => {
      await held.unlock();
      isReleased = true;
    };
    release().catch((error: unknown) => fail(`a release fails with "${error}"`));

    await time.sleep(45_000 + random.integer(30_000));
    if (!isReleased) fail("the release of a lost lock continues, and keeps the process alive");
    cluster.setConditions(cluster.members, "healthy");
  };
  await Promise.all([calls, outage()]);
}

/** The writers use up each connection at once, so its GOAWAY precedes all its responses. */
async function holdDuringBulkLoad(stage: Stage): Promise<void> {
  const { time, store, program, random, fail } = stage;
  const ttlSec = 3;
  program.link.delayMs = pick(random, [20, 50]);
  const client = program.start();
  const lock = await client.lock("held", { ttl: ttlSec });

  let seenRevision = 0;
  const watch = client.watch("written");
  await watch.ready();
  const follow = async (): Promise<void> => {
    for await (const { pair } of watch) seenRevision = pair.modRevision;
  };
  const followed = follow();

  const endMs = time.nowMs + 3_000 * ttlSec;
  await runConcurrently(60, async (index) => {
    while (time.nowMs < endMs) {
      const { header } = await client.put(index === 0 ? "written" : "other", "");
      if (index > 0) continue;
      time.after(1_000, () => {
        if (seenRevision < header.revision) fail("an event is more than a second late");
      });
    }
  });
  if (lock.lost.aborted || store.history.listChanges("held/").length > 1) fail("the lock is lost");

  await time.sleep(4_000);
  const isRetired = program.listOpenConnections().some(({ isGoingAway }) => isGoingAway);
  if (isRetired) fail("a stream stays on a retired connection");
  watch.close();
  await followed;
}

async function writeWhileRefused(stage: Stage): Promise<void> {
  const { time, cluster, store, program, random, fail } = stage;
  const client = program.start();
  await client.put("first", "");

  const refusalMs = pick(random, [2, 100, 5_000]);
  cluster.proxiesRefuseCalls = true;
  time.after(refusalMs, () => {
    cluster.proxiesRefuseCalls = false;
  });
  const values = ["0", "1", "2", "3", "4"];
  await Promise.all(values.map((value) => client.put("written", value)));

  const applied = store.history.listChanges("written").map(({ value }) => value);
  if (applied.join() !== values.join()) fail(`the writes were applied as ${applied}`);
  // Each of three connections has its own pauses, and the client tests its members.
  const { refusedCallCount } = cluster;
  if (refusedCallCount > 100 * values.length) fail(`${refusedCallCount} calls were refused`);
}

/** All holders release together, beside the holders of a nested name. */
async function shareSemaphore({ time, store, program, random, fail }: Stage): Promise<void> {
  const limit = pick(random, [2, 12]);
  const roundCount = limit === 2 ? 20 : 5;
  const holdMs = 2_000;
  const ttl = 300;
  program.link.delayMs = 50;
  const client = program.start();
  await client.semaphore("up/eu", pick(random, [limit, 50])).acquire({ ttl });

  let holderCount = 0;
  let releaseMs = 0;
  const hold = async (): Promise<void> => {
    if (holderCount === 0) releaseMs = time.nowMs + holdMs;
    holderCount++;
    if (holderCount > limit) fail("the semaphore admits too many");
    const keys = store.history.list((key) => /^up\/[^/]+$/.test(key));
    if (keys.length > 2 * limit + 32) fail(`${keys.length} calls have a key`);

    await time.sleep(Math.max(0, releaseMs - time.nowMs));
    holderCount--;
  };

  const startMs = time.nowMs;
  const semaphore = client.semaphore("up", limit);
  const nested = client.semaphore("up/us", 100);
  const calls = runConcurrently(roundCount * limit, async (index) => {
    if (index >= limit) await time.sleep(700);
    await semaphore.run(hold, { ttl });
  });
  // These keys lie between those of the first holders and the waiters.
  await time.sleep(300);
  await runConcurrently(2 * limit + 1, () => nested.acquire({ ttl }));
  await calls;

  // A round of admissions takes a few round trips, whatever the limit is.
  const elapsedMs = time.nowMs - startMs;
  if (elapsedMs > roundCount * (holdMs + 700) + 2_000) fail(`the calls took ${elapsedMs} ms`);
}

export const situations: readonly Situation[] = [
  { name: "silent outage", play: outlastSilence },
  { name: "bulk load", proxy: retiring, play: holdDuringBulkLoad },
  { name: "refused calls", proxy: forwarding, play: writeWhileRefused },
  { name: "semaphore", play: shareSemaphore },
];
