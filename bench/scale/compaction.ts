// scale-compaction, scale-emptied: puts during a large compaction, and the memory left after one.
import { setTimeout as delay } from "node:timers/promises";
import { loadFigures, timed } from "../experiment/experiment.ts";
import { revisionAfterPut } from "../interference/preparation.ts";
import { allKeys, footprintOfPuts } from "../load/manyKeys.ts";
import { callMethod, paths } from "../load/requests.ts";
import { fillKeys } from "./fill.ts";
import type { Measure } from "./scaleRun.ts";

/** The idle period in multiples of --ms: a minute by default. */
const idleTimes = 12;

export const compaction: Measure = async ({ experiment, target, callers }, options) => {
  const { count, clients, ms } = options;
  const { prefix, mayCompact } = target.scope;
  if (!mayCompact) {
    throw new Error(
      "scale-compaction removes the history of all keys; add --compact to allow that on an existing cluster",
    );
  }

  await target.admit?.({ footprint: footprintOfPuts(count, 0, prefix), isOpenEnded: true });
  const conns = callers.length;
  await experiment.send(target, { total: count, sequential: true, conns, clients: 256 * conns });
  const before = await experiment.steady(target, { clients }, ms);
  experiment.report("before the compaction", before, loadFigures(before));

  const revision = await revisionAfterPut(callers[0], prefix);
  const { run } = await experiment.during(target, { clients }, () =>
    callMethod(callers[0], paths.compact, { revision, physical: true }),
  );
  const after = await experiment.steady(target, { clients }, ms);

  const change = (200 * run.perSec) / (before.perSec + after.perSec) - 100;
  const figures = { ...loadFigures(run), "change of throughput, %": change };
  const costs = { "duration, s": run.elapsedSec };
  experiment.report(`compacting ${count} revisions`, run, figures, costs);
  experiment.report("after the compaction", after, loadFigures(after));
};

export const emptied: Measure = async ({ experiment, target, callers }, { count, ms }) => {
  const { prefix, mayCompact } = target.scope;
  await target.admit?.({ footprint: footprintOfPuts(count, count, prefix), isOpenEnded: false });

  const step = async (row: string, work: () => Promise<unknown>): Promise<void> => {
    const run = await timed(target, 1, work);
    const { rssMiB, anonMiB } = run.server ?? {};
    const costs = { "resident memory, MiB": rssMiB, "anonymous memory, MiB": anonMiB };
    experiment.report(row, run, { "duration, s": run.elapsedSec }, costs);
  };

  await step("empty", () => delay(0));
  await step(`with ${count} keys`, () => fillKeys(callers, { keys: count, prefix }));
  await step(`deleted${mayCompact ? " and compacted" : ", without --compact"}`, async () => {
    const { key, rangeEnd } = allKeys(prefix);
    await callMethod(callers[0], paths.delete, { key, range_end: rangeEnd });
    const revision = await revisionAfterPut(callers[0], prefix);
    if (mayCompact) await callMethod(callers[0], paths.compact, { revision, physical: true });
  });
  await step("idle", () => delay(idleTimes * ms));
};
