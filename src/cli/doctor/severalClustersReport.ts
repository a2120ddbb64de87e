// Formats the diagnosis of endpoints that lead to several clusters.

import type { Problem } from "../../admin/doctor/comparison.ts";
import { isDrill } from "../../admin/doctor/diagnosis.ts";
import type { Inquiry } from "../../admin/doctor/inquiry.ts";
import { assessTolerance, type Tolerance } from "../../admin/doctor/quorum.ts";
import { severalClustersProblems } from "../../admin/doctor/severalClusters.ts";
import type { SurveyedCluster } from "../../admin/doctor/survey.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import { wrap } from "../../commandLine/flags/helpLayout.ts";
import { idsText } from "../../protocol/clusterIds.ts";
import type { Report } from "../output/report.ts";
import { memberTable, problemLines, skippedLines } from "./report.ts";

const quorumSentences = {
  yes: "It has a quorum.",
  no: "It has no quorum.",
  unknown: "It is unknown whether it has a quorum.",
} as const;

export function diagnoseSeveral(
  clusters: readonly SurveyedCluster[],
  { skipped, waitingEndpoints }: Inquiry,
): {
  readonly report: Report;
  readonly problems: readonly Problem[];
} {
  const problems = severalClustersProblems(clusters, waitingEndpoints);

  const all = clusters.map((cluster) => ({ ...cluster, ...assessTolerance(cluster.members) }));
  const members = all[0]?.members ?? [];
  const report = {
    simple: () => [
      ...all.flatMap(clusterLines).slice(1),
      ...skippedLines(skipped),
      ...problemLines(problems, []),
    ],
    json: () => ({
      members,
      ...assessTolerance(members),
      clusters: all,
      problems,
      notes: [],
      skipped,
    }),
  };
  return { report, problems };
}

function clusterLines(cluster: SurveyedCluster & Tolerance): readonly string[] {
  const { members, urls, hasQuorum } = cluster;
  const [method] = members.flatMap(({ status }) => status?.recoveryMethod ?? []);

  const sentences = [`At ${urls.join(", ")}: ${idsText(cluster)}.`];
  if (method !== undefined) {
    const recovery = method === "restore" ? "a restore" : `--${method}`;
    sentences.push(`It began with ${isDrill(members) ? "a drill" : recovery}.`);
  }
  if (members.length > 0) sentences.push(quorumSentences[hasQuorum]);

  return ["", wrap(escapeControls(sentences.join(" ")), 0), "", ...memberTable(members)];
}
