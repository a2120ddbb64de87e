// Lease ids, which are hexadecimal on the command line.
import { badArguments } from "../../admin/failure.ts";
import { parseInt64 } from "../../admin/text/goText.ts";

/**
 * @param name start of the error message.
 * @throws {Failure}
 */
export function parseLeaseId(text: string, name = "bad lease ID arg"): bigint {
  return parseInt64(text, 16, (reason) => badArguments(`${name} (${reason}), expecting ID in Hex`));
}
