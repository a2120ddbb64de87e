// Computes a member's origin for a browser. The dashboard dials it, and members admit it.
import { isLoopback } from "../../base/loopback.ts";

/**
 * @param clientUrl the URL that the member advertises.
 * @param hostname the name by which the browser has reached the cluster. It replaces a loopback or
 * wildcard address, which works only on the members' own machine.
 * @returns undefined if a browser cannot call the URL.
 */
export function memberOrigin(clientUrl: string, hostname: string): URL | undefined {
  if (!/^https?:/.test(clientUrl) || !URL.canParse(clientUrl)) return undefined;
  const url = new URL(new URL(clientUrl).origin);
  const isWildcard = url.hostname === "0.0.0.0" || url.hostname === "[::]";
  if (isWildcard || isLoopback(url.hostname)) url.hostname = hostname;
  return url;
}
