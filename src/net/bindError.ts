// Errors of binding a port, with one line for the user.

import { errorCode, isError } from "../base/builtins.ts";
import { type Address, addressText } from "./address.ts";
import { CertificateFileError } from "./certificateFiles.ts";

export class BindError extends Error {
  override readonly name = "BindError";
}

/**
 * @param name the user's spelling, if it differs from the address.
 * @throws {BindError} instead of the system's error.
 */
export async function binding<T>(address: Address, bound: Promise<T>, name?: string): Promise<T> {
  try {
    return await bound;
  } catch (error) {
    const text = addressText(address);
    const reported = name === undefined ? text : `${name} (${text})`;
    throw new BindError(describe(reported, error, address), { cause: error });
  }
}

export const inUseReason = "is in use by another process: stop that process or choose another port";

/** An error from a member's thread keeps only its message, so this does not test the class. */
export const reportsPortInUse = (message: string): boolean => message.endsWith(inUseReason);

/** Lower ports need root, unless the system is configured differently. */
const unprivilegedPortMin = 1_024;

function describe(text: string, error: unknown, { port, path }: Address): string {
  if (!isError(error)) return `${text} cannot be used: ${error}`;
  if (error instanceof CertificateFileError) {
    return `the certificates of the client listener cannot be used: ${error.message}`;
  }

  switch (errorCode(error)) {
    case "EADDRINUSE":
      return `${text} ${inUseReason}`;
    case "EACCES":
      return path === undefined && port < unprivilegedPortMin
        ? `${text} cannot be used: ports below ${unprivilegedPortMin} need root or CAP_NET_BIND_SERVICE`
        : `${text} cannot be used: permission denied`;
    case "EADDRNOTAVAIL":
      return `${text} is not an address of this machine`;
    case "ENOTFOUND":
      return `${text} cannot be used: no such host`;
    default:
      return `${text} cannot be used: ${error.message}`;
  }
}
