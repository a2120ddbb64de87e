// Ends this process by a signal. A shell ends its script after Ctrl-C only if its command has too.

import { Failure } from "../../admin/failure.ts";

/** A shell reports the end by a signal as this code plus the signal's number. */
const signalCodeBase = 128;

export const exitCodeOf = (signal: NodeJS.Signals): number =>
  signalCodeBase + process.getBuiltinModule("node:os").constants.signals[signal];

export function endBySignal(signal: NodeJS.Signals): void {
  // Node.js restores the mode of a shared pipe only at a normal exit.
  for (const stream of [process.stdout, process.stderr]) Object(stream)._handle?.setBlocking(true);
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
  // The signal does not end the first process of a container.
  process.exit(exitCodeOf(signal));
}

/** @returns the error with which the command first releases what it holds. */
export function endBySignalAtExit(signal: NodeJS.Signals): Failure {
  // Windows has no such status.
  if (process.platform !== "win32") process.once("exit", () => endBySignal(signal));
  return new Failure("", exitCodeOf(signal));
}
