// A cluster that `quorlet top` observes during the benchmark.
import { Child } from "../harness/child.ts";
import { quorlet } from "../harness/programs.ts";
import type { Target } from "./target.ts";

const firstReportMsMax = 60_000;

export async function withTop(target: Target): Promise<Target> {
  const top = new Child({
    command: process.execPath,
    args: [quorlet.path, "top", "--write-out=json", `--endpoints=${target.endpoints}`],
  });
  await top.line({ pattern: /"clients":/, timeoutMs: firstReportMsMax });

  return {
    ...target,
    [Symbol.asyncDispose]: async () => {
      const hasEnded = !top.running;
      await top.stop();
      await target[Symbol.asyncDispose]();
      if (hasEnded) throw new Error(`top ended during the benchmark:\n${top.output}`);
    },
  };
}
