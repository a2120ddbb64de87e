// Checks the peer URLs of a new member with etcd's rules, and accepts two schemes of our own.
import { isTunnelUrl, tunnelPrefix } from "../net/tunnelUrl.ts";

const networkSchemes = /^(https?|wss?):$/;
const unixSchemes = /^unixs?:$/;
/** The scheme of a member in the same process, whose thread has no socket. */
const inProcessScheme = /^inproc:$/;

/**
 * @returns the URLs, trimmed and sorted; undefined if there are none or one of them is not
 * scheme://host:port. Only ws and wss URLs may have a path.
 */
export function checkPeerUrls(texts: readonly string[]): readonly string[] | undefined {
  const urls = texts.map((text) => text.trim());
  return urls.length > 0 && urls.every(isPeerUrl) ? urls.sort() : undefined;
}

/** Removes a path that needs neither escaping nor normalization. */
export const withoutPath = (url: string): string =>
  url.replace(/(?<=:\d{1,5})(\/[\w~-][\w.~-]*)+\/?$/, "");

/** Whether this is the address of a tunnel in the form that members publish. */
export const isPublishedTunnel = (url: string): boolean =>
  isTunnelUrl(url) && isPeerUrl(withoutPath(url.slice(tunnelPrefix.length)));

function isPeerUrl(url: string): boolean {
  const text = /^wss?:/.test(url) ? withoutPath(url) : url;
  const [, scheme = "", rest = ""] = /^([a-z][a-z0-9+.-]*:)\/\/(.*)$/i.exec(text) ?? [];

  if (inProcessScheme.test(scheme)) return /^[\w.-]+$/.test(rest);
  if (!networkSchemes.test(scheme) && !unixSchemes.test(scheme)) return false;
  // etcd also accepts a user, a query and a fragment, but such a URL cannot be reached.
  return /^(\[[0-9a-fA-F:.]+\]|[^\s:/?#@[\]]*):\d{1,5}$/.test(rest);
}
