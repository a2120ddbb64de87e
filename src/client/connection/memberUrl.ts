// Converts the addresses of members to URLs.

/** The path at which members accept WebSockets. */
const socketPath = "/v1/ws";

/**
 * Accepts "host:port" or a URL with http, https, ws or wss.
 *
 * @param isSecure whether an address without a scheme uses TLS.
 * @throws {TypeError}
 */
export function memberUrl(text: string, { isSecure }: { readonly isSecure: boolean }): string {
  const hasScheme = /^[a-z][a-z\d+.-]*:\/\//i.test(text);
  const defaultScheme = isSecure ? "https" : "http";
  const given = hasScheme ? text : `${defaultScheme}://${text}`;
  if (!/^(http|ws)s?:/i.test(given) || !URL.canParse(given)) {
    throw new TypeError(
      `an endpoint must be host:port or an http, https, ws or wss URL, got "${text}"`,
    );
  }

  const url = new URL(given);
  return url.protocol.startsWith("ws") ? webSocketUrl(url.href) : url.href;
}

/** The URL of the member's WebSocket. */
export function webSocketUrl(url: string): string {
  const socket = new URL(url.replace(/^http/, "ws"));
  if (socket.pathname === "/") socket.pathname = socketPath;
  return socket.href;
}

/** Splits comma-separated addresses, as in ETCDCTL_ENDPOINTS. */
export function splitAddresses(addresses: string | readonly string[]): readonly string[] {
  return [addresses].flat().flatMap((text) => {
    if (typeof text !== "string") {
      throw new TypeError(`an endpoint must be a string; received ${text}`);
    }
    // A comma in a query belongs to the URL.
    return text.includes("?") ? [text] : text.split(",").map((part) => part.trim());
  });
}
