// Runs the command in its own process, with real streams, signals and an exit code.

import { Failure } from "../admin/failure.ts";
import { hideSecrets } from "../launch/serve/processName.ts";
import { type ClientLine, isKeyValueLine } from "./clientLine.ts";
import { explainHangup } from "./hangup.ts";
import { exactArguments } from "./input/processInput.ts";
import { isLongRunning } from "./longRunning.ts";
import { StandardOutput } from "./output/standardOutput.ts";
import { processIo } from "./processIo.ts";
import { run } from "./run.ts";

export async function runInProcess(line: ClientLine): Promise<void> {
  if (isLongRunning(line)) explainHangup();

  const stdout = new StandardOutput();
  let code: number;
  try {
    const args = exactArguments(line.args);
    hideSecrets();
    code = await run({ ...line, args }, processIo(stdout, line.tool), {
      exitsProcess: isKeyValueLine(line),
    });
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    process.stderr.write(`Error: ${error.message}\n`);
    code = error.exitCode;
  }

  stdout.flush(() => process.exit(code));
}
