// Emits each warning of the client once per process.

/** Limits memory and output if the text of a warning keeps changing. */
const warningsMax = 1_000;
const reported = new Set<string>();

interface Globals {
  readonly process?: { emitWarning?(message: string, options: { code: string }): void };
  readonly console: { warn(message: string): void };
}

/** Emits a process warning, or writes to the console in a browser. */
export function warnOnce(problem: string, advice: () => string, code: string): void {
  if (reported.has(problem) || reported.size >= warningsMax) return;
  reported.add(problem);

  const message = `${problem}; ${advice()}`;
  const host: Globals = globalThis;
  if (host.process?.emitWarning === undefined) host.console.warn(`quorlet: ${message}`);
  else host.process.emitWarning(message, { code });
}
