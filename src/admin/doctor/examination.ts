// The steps of doctor for a running cluster: the survey, and then all checks of its members.
import { setTimeout as delay } from "node:timers/promises";
import type { CommandText } from "../text/commandText.ts";
import { agreementNotes, isComparing } from "./agreement.ts";
import { authenticationNotes } from "./authentication.ts";
import { examineBackups } from "./backup.ts";
import { waitProblems } from "./clientWait.ts";
import { type Diagnosis, diagnose, voterNotes } from "./diagnosis.ts";
import { historyNotes } from "./history.ts";
import type { Inquiry } from "./inquiry.ts";
import type { Members } from "./memberState.ts";
import { memoryNotes } from "./memory.ts";
import { arbiterNotes, drillNotes, slowedClientNotes } from "./notes.ts";
import { policyProblems } from "./policies.ts";
import { surveySpace } from "./space.ts";
import { type SurveyedCluster, survey } from "./survey.ts";

const comparisonWaitMsMax = 3_000;
const comparisonPollMs = 250;

export interface ExaminationOptions {
  readonly commandText: CommandText;
  /** Finds out whether `init` has created the cluster, which changes some remedies. */
  readonly isFromInit: () => Promise<boolean>;
  /** The value of --data-dir, if it was given. */
  readonly dataDir?: string | undefined;
}

export interface Examination {
  readonly diagnosis: Diagnosis;
  /** The advice to add a third voter. */
  readonly voters: readonly string[];
  /** The notes about authentication. */
  readonly access: readonly string[];
  readonly notes: readonly string[];
}

/** Members compare their states within moments of a start, unless their stores are large. */
export async function surveyAfterComparison(inquiry: Inquiry): Promise<readonly SurveyedCluster[]> {
  const endMs = performance.now() + Math.min(comparisonWaitMsMax, inquiry.pageTimeoutMs / 2);
  for (;;) {
    const clusters = await survey(inquiry);
    const isPending = clusters.some(({ members }) => isComparing(members));
    if (!isPending || inquiry.skipped.length > 0 || performance.now() >= endMs) return clusters;
    await delay(comparisonPollMs);
  }
}

export async function examineMembers(
  inquiry: Inquiry,
  members: Members,
  { commandText, isFromInit, dataDir }: ExaminationOptions,
): Promise<Examination> {
  const [access, backup, space, policies] = await Promise.all([
    authenticationNotes(inquiry, members),
    examineBackups(inquiry, members, commandText),
    surveySpace(inquiry, members),
    policyProblems(inquiry, members, commandText),
  ]);
  const isOfInit = await isFromInit();

  const found = diagnose(members, commandText, { space, isOfInit, dataDir });
  const waits = waitProblems(inquiry.waitingEndpoints);
  const problems = [...waits, ...found.problems, ...policies, ...backup.problems];
  const diagnosis = { ...found, problems };

  const notes = [
    ...drillNotes(members),
    ...agreementNotes(members, commandText),
    ...arbiterNotes(members),
    ...slowedClientNotes(members),
  ];
  if (isOfInit) {
    for (const note of historyNotes(members, commandText)) notes.push(note);
  }
  for (const note of [...backup.notes, ...memoryNotes(members)]) notes.push(note);

  const voters = voterNotes(members, commandText, { isOfInit, dataDir });
  return { diagnosis, voters, access, notes };
}
