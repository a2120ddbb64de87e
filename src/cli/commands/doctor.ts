// The command doctor: checks a cluster and prints each problem with its remedy.

import { shellWord } from "../../base/shellWord.ts";
import { command } from "../command.ts";
import { diagnose } from "../doctor/diagnosis.ts";
import { reportLines } from "../doctor/report.ts";
import { surveySpace } from "../doctor/space.ts";
import { survey } from "../doctor/survey.ts";
import { badArguments, Failure } from "../failure.ts";
import type { ParsedLine } from "../flags/clientSyntax.ts";

/** The flags that select the cluster and the user. A password is left out, so the command prompts for it. */
function connectionFlags({ given }: ParsedLine): string[] {
  const repeated = /^(endpoints|data-dir|cacert|cert|key|user|insecure-.*|discovery-.*)$/;
  return [...given]
    .filter(([name]) => repeated.test(name))
    .map(([name, value]) => {
      const isWithPassword = name === "user" && !given.has("password");
      return `--${name}=${shellWord(isWithPassword ? value.replace(/:.*/s, "") : value)}`;
    });
}

export const doctor = command({}, async (call) => {
  if (call.words.length > 0)
    throw badArguments(`doctor takes no arguments, got "${call.words[0]}"; use --endpoints`);
  const cluster = await call.cluster();
  const members = await survey(cluster);
  const space = await surveySpace(cluster, members);
  const diagnosis = diagnose(members, connectionFlags(call.line), space);
  await call.print({ simple: () => reportLines(diagnosis), json: () => diagnosis });
  const { length } = diagnosis.problems;
  if (length > 0) throw new Failure(`found ${length} ${length === 1 ? "problem" : "problems"}`);
});
