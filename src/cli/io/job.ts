// Runs the job of `quorlet lock`, which sees what it would see under flock(1).

import { existsSync } from "node:fs";
import { spawn } from "cross-spawn";
import { Failure } from "../../admin/failure.ts";
import { isSystemError } from "../../base/fileError.ts";
import {
  explainStartError,
  requireProgram,
  terminateOnAbort,
  waitForSuccess,
  withExactBytes,
} from "./execute.ts";
import { hasNohupInput, ignoresHangup } from "./hangup.ts";
import { findProcess } from "./processList.ts";
import { exitCodeOf } from "./signalExit.ts";
import { Supervision, type SupervisionOptions } from "./supervision.ts";

/** The exit codes of shells, env and nohup for a program that they cannot start. */
const notFoundCode = 127;
const notExecutableCode = 126;
const nohup = "/usr/bin/nohup";
/** SIGHUP in a mask of signals. */
const hangupBit = 1;

export interface JobOptions extends SupervisionOptions {
  readonly environment: NodeJS.ProcessEnv;
  /** The job inherits these in addition to the standard streams. */
  readonly descriptors: readonly number[];
}

/** @throws {Failure} with the status that a shell would report, if the job fails. */
export async function runJob(command: readonly string[], options: JobOptions): Promise<void> {
  const { environment, descriptors, stop } = options;
  const [program = ""] = command;
  // The signal may have been aborted while this module was loading.
  stop?.throwIfAborted();
  requireProgram(program, notFoundCode);

  const wrapper = isUnderNohup() && existsSync(nohup) ? [nohup] : [];
  const [file = "", ...args] = [...wrapper, ...withExactBytes(command, environment)];
  const inherited = [0, 1, 2, ...descriptors];
  const length = Math.max(...inherited) + 1;
  const stdio = Array.from({ length }, (_, fd) => (inherited.includes(fd) ? fd : "ignore"));

  // Node.js opens this stream when any socket closes, which makes a shared pipe non-blocking. The
  // start of a child undoes that, so the stream must be opened first.
  void process.stderr;

  // On Windows, a signal cannot be handled by its recipient.
  const supervision = process.platform === "win32" ? undefined : new Supervision(options);
  try {
    const child = spawn(file, args, { env: environment, stdio });
    if (supervision === undefined) terminateOnAbort(child, stop);
    else supervision.watch(child);
    await waitForSuccess(child, reportSignal);
  } catch (error) {
    if (!isSystemError(error)) throw error;
    const code = Object(error).code === "ENOENT" ? notFoundCode : notExecutableCode;
    throw explainStartError(error, program, code);
  } finally {
    await supervision?.finish();
  }
}

/** Like a shell, this does not report that the reader of the output has exited. */
const reportSignal = (signal: NodeJS.Signals, message: string): Failure =>
  new Failure(signal === "SIGPIPE" ? "" : message, exitCodeOf(signal));

/**
 * Node.js has reset the ignored SIGHUP, which the job must inherit. Redirected output is not enough
 * of a trace, since a script cannot trap a signal that was ignored at its start.
 */
function isUnderNohup(): boolean {
  if (!ignoresHangup()) return false;
  // A shell names its command in this variable.
  if (hasNohupInput() || process.env._?.endsWith("/nohup")) return true;
  return ((findProcess(process.ppid)?.ignoredSignals ?? 0) & hangupBit) !== 0;
}
