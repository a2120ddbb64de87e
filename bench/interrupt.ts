// Runs cleanup when a benchmark is interrupted or crashes. Child processes are killed on exit.

import { constants } from "node:os";
import { errorMessage, isError } from "../src/base/builtins.ts";
import { stopSignals } from "../src/cli/io/hangup.ts";
import { fitToTerminal } from "../src/cli/io/terminalMessage.ts";

/** Tasks that must complete before an early exit. */
export const exitTasks = new Set<() => Promise<void>>();

const controller = new AbortController();
export const interrupted: AbortSignal = controller.signal;

/** Runs `report` if an interrupt or a crash ends the process, after the exit tasks. */
export function onInterruptedExit(report: () => void): Disposable {
  process.on("exit", report);
  return { [Symbol.dispose]: () => void process.off("exit", report) };
}

export function reportError(error: unknown): void {
  // `await using` wraps an error if the disposal also fails.
  if (isError(error) && "suppressed" in error && "error" in error) {
    [error.suppressed, error.error].forEach(reportError);
  } else {
    console.error(fitToTerminal(errorMessage(error), process.stderr));
  }
}

export function handleInterrupts(): Disposable {
  const signals = stopSignals();
  const onSignal = (signal: NodeJS.Signals) => exit(128 + constants.signals[signal]);
  const onCrash = (error: NodeJS.ErrnoException): void => {
    if (!interrupted.aborted && error.code !== "EPIPE") console.error(error);
    void exit(1);
  };

  for (const signal of signals) process.on(signal, onSignal);
  process.on("uncaughtException", onCrash);
  return {
    [Symbol.dispose]: () => {
      for (const signal of signals) process.off(signal, onSignal);
      process.off("uncaughtException", onCrash);
    },
  };
}

/** Repeated signals are ignored, because npm forwards Ctrl-C a second time. The tasks time out. */
async function exit(code: number): Promise<void> {
  if (interrupted.aborted) return;

  controller.abort();
  await Promise.all([...exitTasks].map((task) => task().catch(reportError)));
  process.exit(code);
}
