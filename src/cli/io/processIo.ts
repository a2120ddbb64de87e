// The streams, variables and signals of this process, as a command uses them.

import { fstatSync } from "node:fs";
import { ExitCode, Failure } from "../../admin/failure.ts";
import type { Tool } from "../../commandLine/clientLine.ts";
import type { CommandIo } from "./environment.ts";
import { stopSignals } from "./hangup.ts";
import type { LineReader } from "./lineReader.ts";
import { exactVariables } from "./processInput.ts";
import type { StandardOutput } from "./standardOutput.ts";
import { fitToTerminal } from "./terminalMessage.ts";

/** After a signal, the process waits this long for the reader of its output. */
const lastOutputMsMax = 1_000;

/** A shell reports the end by a signal as this code plus the signal's number. */
const signalCodeBase = 128;

function endBySignal(signal: NodeJS.Signals): void {
  process.kill(process.pid, signal);
  // The signal does not end the first process of a container.
  process.exit(signalCodeBase + process.getBuiltinModule("node:os").constants.signals[signal]);
}

/** Streams are opened when they are first used, since each takes a millisecond. */
export function processIo(stdout: StandardOutput, tool: Tool = "quorlet"): CommandIo {
  let interruption: AbortController | undefined;
  let lines: LineReader | undefined;
  const reader = async (): Promise<LineReader> => {
    const { LineReader } = await import("./lineReader.ts");
    lines ??= new LineReader(process.stdin);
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
      const { stdin } = process;

      if (!stdin.isTTY) showPrompt();
      const typed = stdin.isTTY
        ? await input.secret(stdin, showPrompt)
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
    execute: async (command, variables, stop, isSupervised) => {
      const { execute } = await import("./execute.ts");
      if (isSupervised && interruption?.signal.aborted) {
        throw new Failure("interrupted", ExitCode.interrupted);
      }

      const environment = { ...exactVariables(), ...variables };
      const supervisedBy = isSupervised ? variables : undefined;
      await execute(command, { environment, stop, supervisedBy });
    },
    interrupted: () => {
      if (interruption === undefined) {
        const abort = new AbortController();
        interruption = abort;
        for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => abort.abort());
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
