// Where a browser finds a member. The page dials by this rule, and members admit by it.
import { isLoopback } from "../../base/loopback.ts";

/**
 * @param clientUrl as the member advertises it.
 * @param hostname by which the browser has reached the cluster. It replaces a name that means "this
 * machine", which holds only where the members run.
 * @returns undefined if a browser cannot call the URL.
 */
export function memberOrigin(clientUrl: string, hostname: string): URL | undefined {
  if (!/^https?:/.test(clientUrl) || !URL.canParse(clientUrl)) return undefined;
  const url = new URL(new URL(clientUrl).origin);
  const isWildcard = url.hostname === "0.0.0.0" || url.hostname === "[::]";
  if (isWildcard || isLoopback(url.hostname)) url.hostname = hostname;
  return url;
}
