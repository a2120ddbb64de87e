// Prepares the process for a command of this module, and reports the command's errors.
import { ConfigError } from "../base/configError.ts";
import { FileError } from "../base/fileError.ts";
import { StartError } from "../base/startError.ts";
import { explainHangup } from "../cli/io/hangup.ts";
import { hideSecrets } from "../commandLine/processName.ts";
import { reportsPortInUse } from "../net/bindError.ts";
import { DataDirError } from "../storage/directory/dataDirError.ts";
import { fitErrorsToTerminal, printError, printWarning } from "./output/print.ts";

export async function runAsProcess(
  run: () => Promise<void>,
  { isDev = false } = {},
): Promise<void> {
  explainHangup(printWarning);
  hideSecrets();
  // Continue if the reader of the output has exited.
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => undefined);

  try {
    await run();
  } catch (error) {
    if (
      error instanceof StartError ||
      error instanceof ConfigError ||
      error instanceof DataDirError ||
      error instanceof FileError
    ) {
      // etcd has another text for this error, so none of its scripts reads this one.
      if (reportsPortInUse(error.message)) fitErrorsToTerminal();
      printError(error.message);
      // Only the server imitates the exit codes of etcd.
      process.exit(error instanceof ConfigError && !isDev ? error.exitCode : 1);
    }
    throw error;
  }
}
