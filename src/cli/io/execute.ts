// Runs a program for the user. Its output goes to the output of this command.

import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { spawn } from "cross-spawn";
import { Failure } from "../../admin/failure.ts";
import { isUtf8, stringToBytes } from "../../admin/text/byteStrings.ts";
import { quoted } from "../../admin/text/goText.ts";
import { isSystemError } from "../../base/fileError.ts";
import { terminateTrees } from "./processTree.ts";

const signalTexts: Readonly<Record<string, string>> = {
  SIGABRT: "aborted",
  SIGHUP: "hangup",
  SIGINT: "interrupt",
  SIGKILL: "killed",
  SIGQUIT: "quit",
  SIGSEGV: "segmentation fault",
  SIGTERM: "terminated",
};
/** Go's exit code for a process that was ended by a signal. */
const signalCode = 255;

export interface ExecuteOptions {
  readonly environment: NodeJS.ProcessEnv;
  /** Receives the program's output, which otherwise goes to the output of this command. */
  readonly onOutput?: (chunk: Uint8Array) => void;
  /** Sends SIGTERM to the program and its descendants. */
  readonly stop?: AbortSignal | undefined;
}

/** Node.js can pass only UTF-8 to a program, so a shell produces any other bytes. */
export function withExactBytes(
  command: readonly string[],
  environment: NodeJS.ProcessEnv,
): readonly string[] {
  const withNul = command.find((word) => word.includes("\0"));
  if (withNul !== undefined) {
    throw new Failure(`exec: an argument must not contain a NUL byte, got ${quoted(withNul)}`);
  }

  const variables = Object.entries(environment)
    .map(([name, value]) => `${name}=${value}`)
    .filter((entry) => !isUtf8(entry));
  if (variables.length === 0 && command.every(isUtf8)) return command;

  const exports = variables.map((entry) => `export ${shellWord(entry)}; `).join("");
  return ["/bin/sh", "-c", `${exports}exec ${command.map(shellWord).join(" ")}`];
}

function shellWord(word: string): string {
  const escaped = word.replaceAll("'", "'\\''").replace(/[\udc80-\udcff]+/gu, (run) => {
    const octal = Array.from(stringToBytes(run), (byte) => `\\${byte.toString(8)}`).join("");
    return `'"$(printf '${octal}')"'`;
  });
  return `'${escaped}'`;
}

/** @throws {Failure} with the program's exit code if it fails. */
export async function execute(
  [program = "", ...args]: readonly string[],
  { environment, onOutput, stop }: ExecuteOptions,
): Promise<void> {
  // The signal may have been aborted while this module was loading.
  stop?.throwIfAborted();
  requireProgram(program);

  const output = onOutput ? "pipe" : "inherit";
  const [file = "", ...words] = withExactBytes([program, ...args], environment);
  const child = spawn(file, words, { env: environment, stdio: ["ignore", output, output] });
  if (onOutput) {
    for (const stream of [child.stdout, child.stderr]) stream?.on("data", onOutput);
  }

  terminateOnAbort(child, stop);
  try {
    await waitForSuccess(child, (_signal, message) => new Failure(message, signalCode));
  } catch (error) {
    throw isSystemError(error) ? explainStartError(error, program) : error;
  }
}

/** An unset variable in a script leaves the name empty. */
export function requireProgram(program: string, exitCode?: number): void {
  if (program === "") throw new Failure("exec: the name of the program is empty", exitCode);
}

export function terminateOnAbort(child: ChildProcess, stop: AbortSignal | undefined): void {
  const terminate = (): void => {
    if (child.pid !== undefined) terminateTrees([child.pid]);
  };
  stop?.addEventListener("abort", terminate);
  child.on("exit", () => stop?.removeEventListener("abort", terminate));
}

/** @throws the system's error if the program cannot be started. */
export async function waitForSuccess(
  child: ChildProcess,
  reportSignal: (signal: NodeJS.Signals, message: string) => Failure,
): Promise<void> {
  await once(child, "close");
  const { exitCode, signalCode: signal } = child;
  if (signal !== null) throw reportSignal(signal, `signal: ${signalTexts[signal] ?? signal}`);
  if (exitCode !== 0) throw new Failure(`exit status ${exitCode}`, exitCode ?? signalCode);
}

export function explainStartError(
  error: NodeJS.ErrnoException,
  program: string,
  exitCode?: number,
): Failure {
  const isMissing = error.code === "ENOENT" && !program.includes("/");
  const reason = isMissing ? "executable file not found in $PATH" : error.message;
  return new Failure(`exec: ${quoted(program)}: ${reason}`, exitCode, { cause: error });
}
