// Recognizes a member that waits for the data of its cluster. It responds only to health checks.

import { isConversionWait, parseClientWait } from "../../protocol/clientWaitText.ts";
import { Failure } from "../failure.ts";
import type { Problem } from "./comparison.ts";
import type { Inquiry } from "./inquiry.ts";
import { see } from "./runbooks.ts";

/**
 * A member that serves clients has usually responded by then, so it receives no additional request.
 */
const probeAfterMs = 500;
const readinessPath = "/readyz/serializable_read";

/** The endpoints serve no clients yet. */
export class ClientWait extends Failure {
  /** What the member at each URL is waiting for. */
  readonly reasons: ReadonlyMap<string, string>;

  constructor(reasons: ReadonlyMap<string, string>) {
    super([...reasons.values()].join("; "));
    this.reasons = reasons;
  }
}

/**
 * Returns the result of a request to these URLs, or a `ClientWait` once all prove to be waiting.
 */
export async function unlessWaiting<T>(
  inquiry: Inquiry,
  urls: readonly string[],
  request: Promise<T>,
): Promise<T | ClientWait> {
  const reasons = new Map<string, string>();
  const { promise: allWaiting, resolve, reject } = Promise.withResolvers<ClientWait>();
  const probe = async (url: string): Promise<void> => {
    const limits = { timeoutMs: inquiry.pageTimeoutMs };
    const page = await inquiry.connectionTo(url).pageOrFailure(readinessPath, limits);
    const reason = page instanceof Failure ? undefined : parseClientWait(page.text);
    if (reason !== undefined) reasons.set(url, reason);
    if (urls.every((one) => reasons.has(one))) resolve(new ClientWait(reasons));
  };
  const delayMs = Math.min(probeAfterMs, inquiry.pageTimeoutMs / 2);
  const timer = setTimeout(() => Promise.all(urls.map(probe)).catch(reject), delayMs);

  try {
    return await Promise.race([request, allWaiting]);
  } catch (error) {
    if (reasons.size === 0) throw error;
    return new ClientWait(reasons);
  } finally {
    clearTimeout(timer);
  }
}

const conversionRemedy =
  'Keep this member and its data, and convert the other voters. If they are converted already, check that they run, and that their peer URLs can be reached. To undo the conversion, follow "Return to etcd" in the migration guide.';
const catchUpRemedy = `Keep it running. If it does not catch up, check that a majority of the voters runs, that their peer URLs can be reached, and that it was configured for the same cluster. Its log gives the reason for each failed connection, such as a cluster ID mismatch. ${see("peerErrors")}`;

export const waitProblem = (name: string, reason: string): Problem => ({
  problem: `${name} is ${reason}.`,
  remedy: isConversionWait(reason) ? conversionRemedy : catchUpRemedy,
});

/** @param reasons what the member at each URL is waiting for. */
export const waitProblems = (reasons: ReadonlyMap<string, string>): readonly Problem[] =>
  [...reasons].map(([url, reason]) => waitProblem(url, reason));
