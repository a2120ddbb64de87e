// Asks the member with the fullest store what fills it.

import { sizeText } from "../../base/text/sizeText.ts";
import { decodeUsageReport, encodeUsage } from "../../client/kv/usage.ts";
import {
  adviceRequest,
  findFullest,
  type SpaceAdvice,
  spaceAdvice,
} from "../../protocol/usage/advice.ts";
import { usagePath } from "../../protocol/usage/report.ts";
import { Failure } from "../failure.ts";
import { shortened } from "../text/columns.ts";
import { nameText } from "../usage/nameText.ts";
import type { Inquiry } from "./inquiry.ts";
import type { Members } from "./memberState.ts";

const nameWidthMax = 64;

/**
 * @returns undefined if no store is nearly full, or if the member does not count its keys. Counting
 * them here would download all values from a cluster that already has a problem.
 */
export async function surveySpace(
  inquiry: Inquiry,
  members: Members,
): Promise<SpaceAdvice | undefined> {
  const fullest = findFullest(
    members.flatMap(({ name, status }) => {
      const { url, store, diskLimit } = status ?? {};
      const onDisk = diskLimit && { usedBytes: diskLimit.usedBytes, quotaBytes: diskLimit.bytes };
      return [store, onDisk].flatMap((size) => (size && url ? { name, url, ...size } : []));
    }),
  );
  if (fullest === undefined) return;

  const report = await inquiry.at(
    fullest.url,
    (member) => decodeUsageReport(member.download(usagePath, encodeUsage(adviceRequest))),
    { isLast: true },
  );
  if (report instanceof Failure) {
    const checks = "what fills the store";
    inquiry.skipped.push({ checks, member: fullest.name, reason: report.message });
    return;
  }

  const name = (latin1: string): string => shortened(nameText(latin1), nameWidthMax);
  return report && spaceAdvice(report, fullest, { size: sizeText, name });
}
