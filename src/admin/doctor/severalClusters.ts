// The problems of endpoints that lead to several clusters. All other problems are omitted, because
// their remedies, such as replacing an unreachable member, would damage the cluster that is wanted.
import { agreementProblems } from "./agreement.ts";
import { waitProblems } from "./clientWait.ts";
import type { Problem } from "./comparison.ts";
import type { Inquiry } from "./inquiry.ts";
import type { SurveyedCluster } from "./survey.ts";

export function severalClustersProblems(
  clusters: readonly SurveyedCluster[],
  waitingEndpoints: Inquiry["waitingEndpoints"],
): readonly Problem[] {
  return [
    {
      problem: `The endpoints lead to ${clusters.length} different clusters, which do not share their writes.`,
      remedy:
        'If an endpoint or an advertised URL belongs to an unrelated cluster, correct --endpoints or --advertise-client-urls. Otherwise, some members were restored, emptied or started with --force-new-cluster without the others. Save a snapshot of each cluster with "quorlet snapshot save FILE --endpoints URL --allow-stale", and stop the members that run in the one whose data you do not want. Move the contents of their data directories aside, and add their hosts to the other cluster. Do not go by a member list, which may name hosts of both clusters.',
    },
    ...agreementProblems(clusters.flatMap(({ members }) => members)),
    ...waitProblems(waitingEndpoints),
  ];
}
