// The parts of connection errors from which hints and remedies are chosen. These errors reach their
// readers as text, through log fields, close reasons and reports, so both sides take them from here.

export const tlsTimeoutText = "the TLS handshake timed out";

export const lookupTimeoutText = (host: string): string => `the lookup of ${host} timed out`;

/** A response that has no reason of its own. */
export const httpStatusText = (status: number | string | undefined): string =>
  `HTTP status ${status}`;

export const otherMemberText = "leads to another member";

/** Why a proxy has refused a CONNECT request. */
export const proxyTexts = {
  unreachable: "the proxy cannot reach the server",
  wrongLogin: "the proxy rejected the user and password, or does not accept Basic authentication",
  noLogin: "add a user and password to the proxy's URL",
} as const;

/** Why no proxy was used, although the environment names one. */
export const unusedProxyTexts = {
  noOption: "is ignored without --http-proxy",
  noVariable: "no proxy is used",
} as const;
