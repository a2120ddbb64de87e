// Lease ids, which are hexadecimal on the command line.
import { badArguments } from "./failure.ts";
import { NotANumber, parseInt64 } from "./goText.ts";

/**
 * @param name start of the error message.
 * @throws {Failure}
 */
export function leaseIdOf(text: string, name = "bad lease ID arg"): bigint {
  try {
    return parseInt64(text, 16);
  } catch (error) {
    if (!(error instanceof NotANumber)) throw error;
    throw badArguments(`${name} (${error.message}), expecting ID in Hex`);
  }
}

export const leaseIdText = (id: bigint): string =>
  BigInt.asUintN(64, id).toString(16).padStart(16, "0");
