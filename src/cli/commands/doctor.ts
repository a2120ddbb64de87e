// The command doctor: checks a cluster or a stopped member, and prints each problem with its
// remedy.

import { ClientWait, waitProblems } from "../../admin/doctor/clientWait.ts";
import type { Problem } from "../../admin/doctor/comparison.ts";
import { examineMembers, surveyAfterComparison } from "../../admin/doctor/examination.ts";
import { Inquiry } from "../../admin/doctor/inquiry.ts";
import { assessTolerance } from "../../admin/doctor/quorum.ts";
import { badArguments, Failure } from "../../admin/failure.ts";
import { isInitAuthority } from "../../setup/rotationAdvice.ts";
import { type Call, command } from "../command.ts";
import { problemLines, reportLines } from "../doctor/report.ts";
import { diagnoseSeveral } from "../doctor/severalClustersReport.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";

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
    const { diagnoseStopped } = await import("../../admin/doctor/stopped.ts");
    const stopped = await diagnoseStopped(dataDir, walDir);
    if (stopped) {
      const { stoppedReport } = await import("../doctor/stoppedReport.ts");
      await call.print(stoppedReport(stopped));
      return failOn(stopped.problems);
    }
  }

  using inquiry = new Inquiry(await call.cluster(), call.globals()["command-timeout"]);
  try {
    await checkCluster(call, inquiry);
  } catch (error) {
    if (!(error instanceof ClientWait)) throw error;
    await reportWait(call, error);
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
  const { diagnosis, voters, access, notes } = await examineMembers(inquiry, members, {
    commandText: call.commandText,
    isFromInit: () => isFromInit(call),
    dataDir: call.line.given.get("data-dir"),
  });

  await call.print({
    simple: () => reportLines(diagnosis, [voters, access, notes], skipped),
    json: () => ({ ...diagnosis, notes: [...access, ...voters, ...notes], skipped }),
  });
  failOn(diagnosis.problems);
}

function failOn({ length }: readonly Problem[]): void {
  if (length > 0) throw new Failure(`found ${length} ${length === 1 ? "problem" : "problems"}`);
}

async function isFromInit({ memberDirectory, globals }: Call): Promise<boolean> {
  const { cacert } = globals();
  return (await memberDirectory()) !== undefined || (cacert !== "" && isInitAuthority(cacert));
}
