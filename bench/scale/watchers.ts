// scale-watchers: the memory of idle watchers, and their effect on puts to other keys.

import { noFootprint } from "../../src/admin/check/footprint.ts";
import type { WatchCreateRequest } from "../../src/protocol/proto/watch.ts";
import { decodeWatchResponse } from "../../src/protocol/proto/watchCodec.ts";
import { loadFigures, timed } from "../experiment/experiment.ts";
import { restingMiB, until } from "../experiment/waiting.ts";
import type { Caller } from "../load/caller.ts";
import { encodeWatch, paths, wellFormed } from "../load/requests.ts";
import { connectTo } from "../targets/target.ts";
import { growthFigures, type Measure } from "./scaleRun.ts";

const streamsPerConnection = 10;

export const idleWatchers: Measure = async ({ experiment, target, callers }, options) => {
  const { count, clients, ms, warmup, rounds } = options;
  await target.admit?.({ footprint: noFootprint, isOpenEnded: true });
  const watchKeys = (watching: readonly Caller[], from: number, length: number) =>
    watch(
      watching.flatMap((caller) => Array(streamsPerConnection).fill(caller)),
      length,
      (i) => ({ key: Buffer.from(`${target.scope.prefix}idle/${from + i}`) }),
    );

  await watchKeys(callers.slice(1), 0, warmup);
  // Afterwards, the puts' keys exist and their code is compiled.
  await experiment.steady(target, { clients, sequential: true }, 3 * ms);
  const beforeMiB = await restingMiB(target);

  for (let round = 0; round < rounds; round++) {
    const alone = await experiment.steady(target, { clients }, ms);
    experiment.report("puts without watchers", alone, loadFigures(alone));

    using idle = await connectTo(target, callers.length - 1);
    const created = await timed(target, count, () => watchKeys(idle, warmup, count));
    // Later rounds reuse the memory of the first.
    const memory = round === 0 ? growthFigures(beforeMiB, await restingMiB(target), count) : {};
    experiment.report(
      `${count} watchers`,
      created,
      { "created per second": created.perSec },
      memory,
    );

    const beside = await experiment.steady(target, { clients }, ms);
    experiment.report(`puts with ${count} watchers`, beside, loadFigures(beside));
  }
};

/**
 * Creates watchers on one stream for each of `callers`.
 * @returns a function that gives the number of their events so far.
 */
export async function watch(
  callers: readonly Caller[],
  count: number,
  buildRequest: (i: number) => Partial<WatchCreateRequest>,
): Promise<() => number> {
  const counts = { created: 0, events: 0 };
  let failure: string | undefined;

  const onMessage = (message: Uint8Array): void => {
    const { created, canceled, cancelReason, events } = wellFormed(decodeWatchResponse(message));
    if (canceled) failure ??= cancelReason;
    if (created) counts.created++;
    counts.events += events.length;
  };
  const onEnd = (reason: string): void => {
    failure ??= reason;
  };
  const readCount = (name: keyof typeof counts): number => {
    if (failure !== undefined) throw new Error(`the watch ended: ${failure}`);
    return counts[name];
  };

  const streams = callers.map((caller) => caller.stream(paths.watch, { onMessage, onEnd }));
  for (let i = 0; i < count; i++) streams[i % streams.length]?.send(encodeWatch(buildRequest(i)));
  for (const caller of callers) caller.flush();

  await until("the watchers", () => readCount("created") === count, 1);
  return () => readCount("events");
}
