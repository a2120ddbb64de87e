// Errors at the start of a cluster or member.
import { convertingErrors } from "./attempt.ts";
import { errorMessage } from "./builtins.ts";

/** The start failed; the message is one line for the user. Nothing keeps running. */
export class StartError extends Error {
  override readonly name = "StartError";
}

/** @throws {StartError} with `problem` before the message of any error of `run`. */
export const orStartError = <T>(problem: string, run: () => T): T =>
  convertingErrors(run, (cause) => new StartError(`${problem}: ${errorMessage(cause)}`, { cause }));
