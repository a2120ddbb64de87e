// The command doctor: checks a cluster and prints each problem with its remedy.
import { command } from "../command.ts";
import { diagnose } from "../doctor/diagnosis.ts";
import { reportLines } from "../doctor/report.ts";
import { survey } from "../doctor/survey.ts";
import { badArguments, Failure } from "../failure.ts";

export const doctor = command({}, async (call) => {
  if (call.words.length > 0)
    throw badArguments(`doctor takes no arguments, got "${call.words[0]}"; use --endpoints`);
  const diagnosis = diagnose(await survey(await call.cluster()));
  await call.print({ simple: () => reportLines(diagnosis), json: () => diagnosis });
  const { length } = diagnosis.problems;
  if (length > 0) throw new Failure(`found ${length} ${length === 1 ? "problem" : "problems"}`);
});
