// Errors of the file system that name their file. Node's own do so only for operations on a path:
// a failed read or write says no more than "ENOSPC: no space left on device, write".

import { convertingErrors } from "./attempt.ts";
import { errorCode, errorMessage, isError } from "./builtins.ts";

/** libuv has no name for EDQUOT, so only its number identifies it: on Linux, and on macOS. */
const quotaErrnos: readonly unknown[] = [-122, -69];

const isQuotaError = (error: unknown): boolean =>
  isError(error) && "errno" in error && quotaErrnos.includes(error.errno);

/** Whether the error or its cause is a full file system, or a quota that the file system enforces. */
export function isDiskFullError(error: unknown): boolean {
  if (errorCode(error) === "ENOSPC" || isQuotaError(error)) return true;
  return isError(error) && isDiskFullError(error.cause);
}

/** The system's description, such as "no space left on device (ENOSPC)", or else the message. */
export function fileErrorReason(error: unknown): string {
  if (isQuotaError(error)) return "disk quota exceeded (EDQUOT)";

  const [, code, text] = /^(E[A-Z0-9]+): ([^,]+), \w+/.exec(errorMessage(error)) ?? [];
  if (code === undefined) return errorMessage(error);
  return `${code === "EISDIR" ? "it is a directory" : text} (${code})`;
}

/** Its message is, for example, "cannot write /data/ca.pem: no space left on device (ENOSPC)". */
export class FileError extends Error {
  override readonly name = "FileError";
  /** The code of the cause, such as "ENOSPC". */
  readonly code: unknown;

  /** @param action a verb, such as "read". */
  constructor(action: string, path: string, cause: unknown) {
    super(`cannot ${action} ${path}: ${fileErrorReason(cause)}`, { cause });
    this.code = errorCode(cause);
  }
}

export const isSystemError = (error: unknown): error is Error =>
  isError(error) && "syscall" in error;

/** @throws {FileError} instead of a system error of `use`, which may be asynchronous. */
export const namingFile = <T>(action: string, path: string, use: () => T): T =>
  convertingErrors(use, (error) =>
    isSystemError(error) ? new FileError(action, path, error) : error,
  );
