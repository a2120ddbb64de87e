// Lets a command outlive its terminal under nohup. Node resets the ignored SIGHUP before any script
// runs, so nohup is recognized by the standard streams that it leaves. A command whose output goes
// to the pipes of a task runner must end with that runner.
import { fstatSync, readSync, statSync } from "node:fs";
import { attempt } from "../../base/attempt.ts";

/** This must be called at startup, since a closed terminal is no longer recognized as one. */
export function ignoresHangup(): boolean {
  if (process.platform === "win32") return false;
  // The nohup of BSD and macOS does not redirect the input.
  const descriptors = process.platform === "linux" ? [0, 1, 2] : [1, 2];
  if (descriptors.some(process.getBuiltinModule("node:tty").isatty)) return false;
  return [1, 2].every((output) => fstatSync(output).isFile() || isNull(output)) || hasNohupInput();
}

/**
 * Says how to avoid SIGHUP before that signal ends the process, or reaches its later listeners.
 * Does nothing if the signal already has a listener.
 */
export function explainHangup(warn: (message: string) => void): void {
  // The signal does not end the first process of a container.
  if (process.platform === "win32" || process.pid === 1) return;
  if (process.listenerCount("SIGHUP") > 0) return;

  process.once("SIGHUP", () => {
    const isHandled = process.listenerCount("SIGHUP") > 0;
    try {
      // The terminal or the reader of the pipe may be gone.
      process.stderr.on("error", () => {});
      warn("received SIGHUP; to outlive its terminal, start the command with setsid");
    } finally {
      if (!isHandled) process.kill(process.pid, "SIGHUP");
    }
  });
}

function isNull(descriptor: number): boolean {
  const stats = fstatSync(descriptor);
  return (
    stats.isCharacterDevice() &&
    stats.rdev === statSync("/dev/null", { throwIfNoEntry: false })?.rdev
  );
}

/** GNU nohup replaces a terminal's input with a write-only /dev/null, also in a pipeline. */
export const hasNohupInput = (): boolean =>
  isNull(0) && attempt(() => readSync(0, new Uint8Array(1))) === undefined;

/** The signals that request the end of a command. */
export const stopSignals = (): readonly NodeJS.Signals[] =>
  ignoresHangup() ? ["SIGINT", "SIGTERM"] : ["SIGINT", "SIGTERM", "SIGHUP"];
