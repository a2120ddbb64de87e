// Asks the member with the fullest store what fills it.
import { EtcdError } from "../../base/errors.ts";
import { encodeUsage, reportIn } from "../../client/usage.ts";
import {
  adviceRequest,
  nearlyFullShare,
  type SpaceAdvice,
  spaceAdvice,
} from "../../protocol/usage/advice.ts";
import { usagePath } from "../../protocol/usage/report.ts";
import type { ClusterConnection } from "../clusterConnection.ts";
import { Failure } from "../failure.ts";
import { sizeText } from "../goText.ts";
import { shortened } from "../output/columns.ts";
import { nameText } from "../usage/usageText.ts";
import type { MemberState } from "./survey.ts";

const nameWidthMax = 64;

/**
 * @returns undefined if no store is nearly full, or if the member does not count its keys. Counting
 * them here would download all values from a cluster that already has a problem.
 */
export async function surveySpace(
  cluster: ClusterConnection,
  members: readonly MemberState[],
): Promise<SpaceAdvice | undefined> {
  const [fullest] = members
    .flatMap(({ status }) => status ?? [])
    .sort((a, b) => (b.quotaPercent ?? 0) - (a.quotaPercent ?? 0));
  const { url, store, quotaPercent = 0 } = fullest ?? {};
  if (url === undefined || store === undefined || quotaPercent <= 100 * nearlyFullShare) return;
  const member = cluster.at(url);
  try {
    const report = await reportIn(member.download(usagePath, encodeUsage(adviceRequest)));
    const name = (latin1: string): string => shortened(nameText(latin1), nameWidthMax);
    return report && spaceAdvice(report, store, { size: sizeText, name });
  } catch (error) {
    if (error instanceof EtcdError || error instanceof Failure) return undefined;
    throw error;
  } finally {
    member.close();
  }
}
