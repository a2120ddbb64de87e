// Runs the command in its own process, with real streams, signals and an exit code.

import { Failure } from "../../admin/failure.ts";
import { type ClientLine, isKeyValueLine } from "../../commandLine/clientLine.ts";
import { hideSecrets } from "../../commandLine/processName.ts";
import { explainHangup } from "../io/hangup.ts";
import { exactArguments } from "../io/processInput.ts";
import { processIo } from "../io/processIo.ts";
import { StandardOutput } from "../io/standardOutput.ts";
import { isLongRunning } from "./longRunning.ts";
import { run } from "./run.ts";

export async function runInProcess(line: ClientLine): Promise<void> {
  if (isLongRunning(line)) explainHangup((text) => process.stderr.write(`quorlet: ${text}\n`));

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
