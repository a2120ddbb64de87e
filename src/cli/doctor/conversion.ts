// Recognizes a member that waits for the conversion of an etcd cluster. It responds only to health checks.
import { conversionWaitIn } from "../../protocol/conversionText.ts";
import { Failure } from "../failure.ts";
import type { Problem } from "./comparison.ts";
import type { Inquiry } from "./inquiry.ts";

/** A member that serves clients has usually responded by then, so it receives no additional request. */
const probeAfterMs = 500;
const readinessPath = "/readyz/serializable_read";

/** The endpoints serve no clients yet. */
export class ConversionWait extends Failure {
  /** By URL: what its member waits for. */
  readonly reasons: ReadonlyMap<string, string>;

  constructor(reasons: ReadonlyMap<string, string>) {
    super([...reasons.values()].join("; "));
    this.reasons = reasons;
  }
}

/** @returns the result of a request to these URLs, or without further delay why none will arrive. */
export async function unlessWaiting<T>(
  inquiry: Inquiry,
  urls: readonly string[],
  request: Promise<T>,
): Promise<T | ConversionWait> {
  const reasons = new Map<string, string>();
  let timer: NodeJS.Timeout | undefined;
  const allWaiting = new Promise<ConversionWait>((resolve, reject) => {
    const probe = async (url: string): Promise<void> => {
      const limits = { timeoutMs: inquiry.pageTimeoutMs };
      const page = await inquiry.connectionTo(url).pageOrFailure(readinessPath, limits);
      const reason = page instanceof Failure ? undefined : conversionWaitIn(page.text);
      if (reason !== undefined) reasons.set(url, reason);
      if (urls.every((one) => reasons.has(one))) resolve(new ConversionWait(reasons));
    };
    const delayMs = Math.min(probeAfterMs, inquiry.pageTimeoutMs / 2);
    timer = setTimeout(() => Promise.all(urls.map(probe)).catch(reject), delayMs);
  });
  try {
    return await Promise.race([request, allWaiting]);
  } catch (error) {
    if (reasons.size === 0) throw error;
    return new ConversionWait(reasons);
  } finally {
    clearTimeout(timer);
  }
}

export const conversionProblem = (name: string, reason: string): Problem => ({
  problem: `${name} is ${reason}.`,
  remedy:
    'Keep this member and its data, and convert the other voters. If they are converted already, check that they run, and that their peer URLs can be reached. To undo the conversion, follow "Return to etcd" in the migration guide.',
});
