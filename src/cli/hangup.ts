// Lets a command outlive its terminal under nohup. Node resets the ignored SIGHUP before any script
// runs, so nohup is recognized by its other effect: no standard stream is a terminal.

/** Call it at startup, since a closed terminal is no longer recognized as one. */
export function ignoresHangup(): boolean {
  if (process.platform === "win32") return false;
  // The nohup of BSD and macOS does not redirect the input.
  const descriptors = process.platform === "linux" ? [0, 1, 2] : [1, 2];
  return !descriptors.some(process.getBuiltinModule("node:tty").isatty);
}

/** The signals that request the end of a command. */
export const stopSignals = (): readonly NodeJS.Signals[] =>
  ignoresHangup() ? ["SIGINT", "SIGTERM"] : ["SIGINT", "SIGTERM", "SIGHUP"];
