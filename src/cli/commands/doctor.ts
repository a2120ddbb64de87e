// The command doctor: checks a cluster and prints each problem with its remedy.

import { type Call, command } from "../command.ts";
import { diagnose } from "../doctor/diagnosis.ts";
import { settingNotes, slowedClientNotes } from "../doctor/notes.ts";
import { reportLines } from "../doctor/report.ts";
import { surveySpace } from "../doctor/space.ts";
import { survey } from "../doctor/survey.ts";
import { badArguments, Failure } from "../failure.ts";
import { isInitAuthority } from "../setup/rotationAdvice.ts";

export const doctor = command({}, async (call) => {
  if (call.words.length > 0)
    throw badArguments(`doctor takes no arguments, got "${call.words[0]}"; use --endpoints`);
  const cluster = await call.cluster();
  const members = await survey(cluster);
  const space = await surveySpace(cluster, members);
  const diagnosis = diagnose(members, call.commandText, space);
  const notes = [...slowedClientNotes(members), ...(isFromInit(call) ? settingNotes(members) : [])];
  await call.print({
    simple: () => reportLines(diagnosis, notes),
    json: () => ({ ...diagnosis, notes }),
  });
  const { length } = diagnosis.problems;
  if (length > 0) throw new Failure(`found ${length} ${length === 1 ? "problem" : "problems"}`);
});

function isFromInit({ line, globals }: Pick<Call, "line" | "globals">): boolean {
  const { cacert } = globals();
  return line.given.has("data-dir") || (cacert !== "" && isInitAuthority(cacert));
}
