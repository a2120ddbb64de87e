// The command doctor: checks a cluster or a stopped member, and prints each problem with its
// remedy.

import { setTimeout as delay } from "node:timers/promises";
import { type Call, command } from "../command.ts";
import { agreementNotes, isComparing } from "../doctor/agreement.ts";
import { authenticationNotes } from "../doctor/authentication.ts";
import { backupNotes } from "../doctor/backup.ts";
import { ClientWait, waitProblems } from "../doctor/clientWait.ts";
import type { Problem } from "../doctor/comparison.ts";
import { diagnose } from "../doctor/diagnosis.ts";
import { Inquiry } from "../doctor/inquiry.ts";
import { memoryNotes } from "../doctor/memory.ts";
import { arbiterNotes, drillNotes, settingNotes, slowedClientNotes } from "../doctor/notes.ts";
import { policyProblems } from "../doctor/policies.ts";
import { assessTolerance } from "../doctor/quorum.ts";
import { problemLines, reportLines } from "../doctor/report.ts";
import { diagnoseSeveral } from "../doctor/severalClusters.ts";
import { surveySpace } from "../doctor/space.ts";
import { type SurveyedCluster, survey } from "../doctor/survey.ts";
import { badArguments, Failure } from "../failure.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";
import { isInitAuthority } from "../setup/rotationAdvice.ts";

const comparisonWaitMsMax = 3_000;
const comparisonPollMs = 250;

const flags = {
  "wal-dir": {
    kind: "text",
    help: "with --data-dir: the log of a stopped member, if it was moved",
  },
} as const satisfies FlagTable;

export const doctor = command(flags, async (call) => {
  if (call.words.length > 0) {
    throw badArguments(`doctor takes no arguments, got "${call.words[0]}"; use --endpoints`);
  }
  const { given } = call.line;
  const dataDir = given.has("endpoints") ? undefined : given.get("data-dir");
  const walDir = call.flags["wal-dir"] || undefined;
  if (walDir && !dataDir) throw badArguments("--wal-dir requires --data-dir, without --endpoints");

  if (dataDir) {
    const { diagnoseStopped } = await import("../doctor/stopped.ts");
    const stopped = await diagnoseStopped(dataDir, walDir);
    if (stopped) {
      await call.print(stopped.report);
      return failOn(stopped.problems);
    }
  }

  const inquiry = new Inquiry(await call.cluster(), call.globals()["command-timeout"]);
  try {
    await checkCluster(call, inquiry);
  } catch (error) {
    if (!(error instanceof ClientWait)) throw error;
    await reportWait(call, error);
  } finally {
    inquiry.close();
  }
});

/** Reports why clients have to wait, if no endpoint can list the members. */
async function reportWait(call: Call, { reasons }: ClientWait): Promise<void> {
  const problems = waitProblems(reasons);
  await call.print({
    simple: () => problemLines(problems).slice(1),
    json: () => ({ members: [], ...assessTolerance([]), problems, notes: [], skipped: [] }),
  });
  failOn(problems);
}

async function checkCluster(call: Call, inquiry: Inquiry): Promise<void> {
  const { skipped } = inquiry;
  const clusters = await surveyAfterComparison(inquiry);
  if (clusters.length > 1) {
    const { report, problems } = diagnoseSeveral(clusters, inquiry);
    await call.print(report);
    return failOn(problems);
  }

  const members = clusters.flatMap((one) => one.members);
  const [access, backup, space, policies] = await Promise.all([
    authenticationNotes(inquiry, members),
    backupNotes(inquiry, members),
    surveySpace(inquiry, members),
    policyProblems(inquiry, members, call.commandText),
  ]);
  const isOfInit = await isFromInit(call);

  const found = diagnose(members, call.commandText, { space, isOfInit });
  const waits = waitProblems(inquiry.waitingEndpoints);
  const diagnosis = { ...found, problems: [...waits, ...found.problems, ...policies] };

  const notes = [
    ...drillNotes(members),
    ...agreementNotes(members, call.commandText),
    ...arbiterNotes(members),
    ...slowedClientNotes(members),
  ];
  if (isOfInit) {
    for (const note of settingNotes(members, call.commandText)) notes.push(note);
  }
  for (const note of [...backup, ...memoryNotes(members)]) notes.push(note);

  await call.print({
    simple: () => reportLines(diagnosis, [access, notes], skipped),
    json: () => ({ ...diagnosis, notes: [...access, ...notes], skipped }),
  });
  failOn(diagnosis.problems);
}

/** Members compare their states within moments of a start, unless their stores are large. */
async function surveyAfterComparison(inquiry: Inquiry): Promise<readonly SurveyedCluster[]> {
  const endMs = performance.now() + Math.min(comparisonWaitMsMax, inquiry.pageTimeoutMs / 2);
  for (;;) {
    const clusters = await survey(inquiry);
    const isPending = clusters.some(({ members }) => isComparing(members));
    if (!isPending || inquiry.skipped.length > 0 || performance.now() >= endMs) return clusters;
    await delay(comparisonPollMs);
  }
}

function failOn({ length }: readonly Problem[]): void {
  if (length > 0) throw new Failure(`found ${length} ${length === 1 ? "problem" : "problems"}`);
}

async function isFromInit({ memberDirectory, globals }: Call): Promise<boolean> {
  const { cacert } = globals();
  return (await memberDirectory()) !== undefined || (cacert !== "" && isInitAuthority(cacert));
}
