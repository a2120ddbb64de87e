// The streams, variables and signals of this process, as a command uses them.

import { fstatSync } from "node:fs";
import type { Tool } from "../../commandLine/clientLine.ts";
import type { CommandIo } from "./environment.ts";
import { stopSignals } from "./hangup.ts";
import type { LineReader } from "./lineReader.ts";
import { exactVariables } from "./processInput.ts";
import { endBySignal, endBySignalAtExit } from "./signalExit.ts";
import type { StandardOutput } from "./standardOutput.ts";
import { fitToTerminal } from "./terminalMessage.ts";

/** After a signal, the process waits this long for the reader of its output. */
const lastOutputMsMax = 1_000;

const isTerminalInput = (): boolean => process.getBuiltinModule("node:tty").isatty(0);

/** Streams are opened when they are first used, since each takes a millisecond. */
export function processIo(stdout: StandardOutput, tool: Tool = "quorlet"): CommandIo {
  let interruption: AbortController | undefined;
  let lines: LineReader | undefined;
  /** Defined from when a job is prepared until it starts. */
  let jobDescriptors: readonly number[] | undefined;

  const reader = async (): Promise<LineReader> => {
    const { LineReader } = await import("./lineReader.ts");
    const { readUnbuffered } = await import("./inheritance.ts");
    const isShared = jobDescriptors !== undefined && !isTerminalInput();
    lines ??= new LineReader(isShared ? readUnbuffered() : process.stdin);
    return lines;
  };

  return {
    environment: process.platform === "win32" ? process.env : exactVariables(),
    input: { [Symbol.asyncIterator]: () => process.stdin[Symbol.asyncIterator]() },
    get isTerminal() {
      return stdout.isTerminal;
    },
    get isEmptyFile() {
      const stats = fstatSync(1);
      return stats.isFile() && stats.size === 0;
    },
    get isErrorTerminal() {
      return process.stderr.isTTY === true;
    },
    get rows() {
      return process.stdout.rows;
    },
    get columns() {
      return process.stdout.columns;
    },
    write: (output) => stdout.write(output),
    drained: () => new Promise((resolve) => stdout.flush(resolve)),
    writeError: (text) => {
      // Scripts for etcd's tools also read their messages through a terminal.
      const message = tool === "quorlet" ? fitToTerminal(text, process.stderr) : text;
      process.stderr.write(`${message}\n`);
    },
    readLine: async () => await (await reader()).next(),
    promptSecret: async (prompt) => {
      const input = await reader();
      const showPrompt = (): void => stdout.write(prompt);
      const isTyped = isTerminalInput();

      if (!isTyped) showPrompt();
      const typed = isTyped
        ? await input.secret(process.stdin, showPrompt)
        : (await input.next())?.replace(/\r?\n$/, "");
      stdout.write("\n");
      return typed;
    },
    onKey: (listener) => {
      const { stdin } = process;
      const onData = (typed: Buffer): void => {
        for (const key of typed.toString("utf8")) listener(key);
      };

      if (stdin.isTTY) stdin.setRawMode(true);
      stdin.on("data", onData);
      return () => {
        stdin.off("data", onData);
        if (stdin.isTTY) stdin.setRawMode(false);
        stdin.pause();
      };
    },
    prepareJob: async () => {
      const { listInheritedDescriptors } = await import("./inheritance.ts");
      jobDescriptors = listInheritedDescriptors();
    },
    execute: async (command, variables, stop, job) => {
      const environment = { ...exactVariables(), ...variables };
      if (job === undefined) {
        const { execute } = await import("./execute.ts");
        return await execute(command, { environment, stop });
      }

      const { runJob } = await import("./job.ts");
      interruption?.signal.throwIfAborted();
      // The stream that has read a password would take what is typed for the job.
      if (lines !== undefined && isTerminalInput()) process.stdin.destroy();

      const descriptors = jobDescriptors ?? [];
      jobDescriptors = undefined;
      await runJob(command, { ...job, environment, variables, descriptors, stop });
    },
    interrupted: () => {
      if (interruption === undefined) {
        const abort = new AbortController();
        interruption = abort;
        for (const signal of ["SIGINT", "SIGTERM"] as const) {
          process.on(signal, () => {
            const precedesJob = jobDescriptors !== undefined && !abort.signal.aborted;
            abort.abort(precedesJob ? endBySignalAtExit(signal) : undefined);
          });
        }
      }
      return interruption.signal;
    },
    beforeKill: (listener) => {
      stdout.avoidBlocking();
      for (const signal of stopSignals()) {
        process.once(signal, () => {
          listener();
          stdout.flush(() => endBySignal(signal));
          setTimeout(() => endBySignal(signal), lastOutputMsMax);
        });
      }
    },
  };
}
