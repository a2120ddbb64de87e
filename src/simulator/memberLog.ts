// Observes the log messages of a simulated member. It reports automatic compactions to the
// checkers, counts marks, and fails on false alarms.

import type { MemberId } from "../base/brand.ts";
import { type Log, type LogFields, silentLog } from "../base/ports.ts";
import { logTexts } from "../member/logTexts.ts";
import { retention } from "../protocol/config/values.ts";
import type { CheckerSet } from "./checkers/checkerSet.ts";
import { check } from "./checkers/violation.ts";
import type { Sites } from "./faults/sites.ts";

const marks: ReadonlyMap<string, string> = new Map([
  [logTexts.arbiterTransfer, "arbiter.handedOver"],
  [logTexts.promotionDelayed, "member.promotionDelayed"],
  [logTexts.automaticDefragmentation, "defragment.automatic"],
  [logTexts.freeSpaceDefragmentation, "defragment.forFreeSpace"],
  [logTexts.diskShort, "space.diskShort"],
]);

export function observeLog(id: MemberId, checkers: CheckerSet, sites: Sites): Log {
  const countMark = (message: string): void => {
    const mark = marks.get(message);
    if (mark !== undefined) sites.count(mark);
  };

  const onEarlyCompaction = (fields: LogFields | undefined): void => {
    const revision = Number(fields?.revision);
    const minimum = retention.parse(`${fields?.["retention-min"]}`);
    const keptMin = minimum?.mode === "revision" ? minimum.revisions : 0;
    const isAllowed = revision <= checkers.history.latest - keptMin;
    check(isAllowed, "retention", () => `m${id} keeps fewer than ${keptMin} revisions`);

    sites.count("compaction.early");
    checkers.watches.onCompact(revision);
  };

  return {
    ...silentLog,
    info: (message, fields) => {
      countMark(message);
      if (!message.startsWith(logTexts.automaticCompaction)) return;
      sites.count("compaction.automatic");
      checkers.watches.onCompact(Number(fields?.revision));
    },
    warn: (message, fields) => {
      countMark(message);
      const isForPrefix = message.startsWith(logTexts.earlyCompactionForPrefix);
      const isForSpace = message === logTexts.earlyCompactionForSpace;
      if (isForPrefix) sites.count("compaction.forPrefix");
      if (isForSpace) sites.count(`compaction.for ${fields?.limit}`);
      if (isForPrefix || isForSpace || message === logTexts.earlyCompaction) {
        onEarlyCompaction(fields);
      }
    },
    error: (message, fields) => {
      const isDifference =
        message.startsWith(logTexts.historyDiffers) || message === logTexts.stateDiffers;
      check(
        !isDifference,
        "agreement",
        () => `m${id}: ${message}: m${fields?.peer} ${fields?.parts ?? ""}`,
      );
    },
  };
}
