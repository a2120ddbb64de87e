// Errors of the file system that name their file. Node's own do so only for operations on a path:
// a failed read or write says no more than "ENOSPC: no space left on device, write".

import { convertingErrors } from "./attempt.ts";
import { errorCode, errorMessage, isError } from "./builtins.ts";

/** libuv has no name for EDQUOT, so Node reports its number: 122 on Linux, and 69 on macOS. */
const quotaCodes: readonly unknown[] = [
  "EDQUOT",
  "Unknown system error -122",
  "Unknown system error -69",
];

/** Whether the file system is full, or the quota that it grants to this user or directory. */
export const isDiskFullError = (error: unknown): boolean =>
  errorCode(error) === "ENOSPC" || quotaCodes.includes(errorCode(error));

/** The system's description, such as "no space left on device (ENOSPC)", or else the message. */
export function fileErrorReason(error: unknown): string {
  const isAtQuota = isSystemError(error) && quotaCodes.includes(errorCode(error));
  if (isAtQuota) return "disk quota exceeded (EDQUOT)";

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
