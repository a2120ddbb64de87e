// A planted cause, and the check of what `bench --explain` says about it.
import { execFile } from "node:child_process";
import type { Cause } from "../../../bench/explain/explanation.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { typicalRuns } from "../../../bench/report/explanationTables.ts";
import { serverEntry } from "../../support/paths.ts";

export interface Outcome {
  /** "no result" if the benchmark ended with an error. */
  readonly cause: Cause | "no result";
  readonly text: string;
}

export interface Case {
  readonly name: string;
  readonly causes: readonly Outcome["cause"][];
  /** `mentions` must occur in the text. */
  run(): Promise<Outcome & { readonly mentions?: string | undefined }>;
}

export function explain(args: string, entry = serverEntry): Promise<Outcome> {
  const command = [entry, "bench", ...args.split(" "), "--explain", "--json", "--out", tempDir()];
  return new Promise((resolve) => {
    // A missed target or a failed operation also sets the exit code.
    execFile(process.execPath, command, { maxBuffer: Infinity }, (_error, stdout, stderr) => {
      const results = stdout.split("\n").flatMap((line) => (line ? [JSON.parse(line)] : []));
      const limit = typicalRuns(results)[0]?.explanation.limit;
      if (limit === undefined) resolve({ cause: "no result", text: stderr.trim() });
      else resolve({ cause: limit.cause, text: `${limit.sentence} ${limit.advice}` });
    });
  });
}

export async function isNamed({ name, causes, run }: Case): Promise<boolean> {
  const { cause, text, mentions = "" } = await run();
  const isRight = causes.includes(cause) && text.includes(mentions);
  console.log(`${isRight ? "ok  " : "FAIL"} ${name}${mentions && ` (${mentions})`}\n     ${text}`);
  return isRight;
}
