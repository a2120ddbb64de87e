// The report for endpoints that lead to several clusters. It omits all other problems, because
// their remedies, such as replacing an unreachable member, would damage the cluster that is wanted.

import { escapeControls } from "../../base/text/controlCharacters.ts";
import { idsText } from "../../protocol/clusterIds.ts";
import { wrap } from "../flags/helpLayout.ts";
import type { Report } from "../output/report.ts";
import { agreementProblems } from "./agreement.ts";
import { waitProblems } from "./clientWait.ts";
import type { Problem } from "./comparison.ts";
import { isDrill } from "./diagnosis.ts";
import type { Inquiry } from "./inquiry.ts";
import { assessTolerance, type Tolerance } from "./quorum.ts";
import { memberTable, problemLines, skippedLines } from "./report.ts";
import type { SurveyedCluster } from "./survey.ts";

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
  const problems = [
    {
      problem: `The endpoints lead to ${clusters.length} different clusters, which do not share their writes.`,
      remedy:
        'If an endpoint or an advertised URL belongs to an unrelated cluster, correct --endpoints or --advertise-client-urls. Otherwise, some members were restored, emptied or started with --force-new-cluster without the others. Save a snapshot of each cluster with "quorlet snapshot save FILE --endpoints URL", and stop the members that run in the one whose data you do not want. Move the contents of their data directories aside, and add their hosts to the other cluster. Do not go by a member list, which may name hosts of both clusters.',
    },
    ...agreementProblems(clusters.flatMap(({ members }) => members)),
    ...waitProblems(waitingEndpoints),
  ];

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
