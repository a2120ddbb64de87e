// scale-range: put latency at two members while one of them serves large ranges.

import { setTimeout as delay } from "node:timers/promises";
import { encodeRangeRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { fetchResponseSize } from "../interference/heavyCall.ts";
import { allKeys, footprintOfPuts } from "../load/manyKeys.ts";
import { inParallel, paths, writer } from "../load/requests.ts";
import { fillKeys } from "./fill.ts";
import type { Measure } from "./scaleRun.ts";

const ranges = 5;
const quietMs = 2_000;
/** Each generator starts at another member. */
const twoWriters = { generators: 2, conns: 2, clients: 2, keySpace: 1 };

export const longRanges: Measure = async ({ experiment, target, callers }, { count }) => {
  const { prefix } = target.scope;
  await target.admit?.({ footprint: footprintOfPuts(count, count, prefix), isOpenEnded: true });
  await fillKeys(callers, { keys: count, prefix });

  const message = Buffer.from(encodeRangeRequest(writer, allKeys(prefix)));
  const read = () => fetchResponseSize(callers[0], { path: paths.range, message });
  // The first range compiles the code that the others run.
  const megabytes = (await read()) / 1e6;

  const measure = async (row: string, event: () => Promise<unknown>, reads = 0): Promise<void> => {
    const { run, outcome, slowestMs, delays } = await experiment.during(
      target,
      twoWriters,
      (time) => time(event),
    );

    const costs = {
      "slowest put at the same member, ms": slowestMs[0],
      "slowest put at another member, ms": slowestMs[1],
      ...(reads > 0 && { "duration of a range, ms": (1000 * outcome.seconds) / reads }),
    };
    const size = reads > 0 && { "response, MB": megabytes };
    experiment.report(row, run, { ...size, ...delays }, costs);
  };

  await measure("without ranges", () => delay(quietMs));
  await measure(`${ranges} ranges of ${count} keys`, () => inParallel(ranges, 1, read), ranges);
};
