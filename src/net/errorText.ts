// The parts of connection errors from which a member's hints and doctor's remedies are chosen. These
// receive text, also from other processes, so writers and readers take the parts from here.

export const timeoutText = (step: string): string => `${step} timed out`;

export const requestTimeoutText = timeoutText("the request");

export const tlsTimeoutText = timeoutText("the TLS handshake");

export const lookupTimeoutText = (host: string): string => timeoutText(`the lookup of ${host}`);

/** A response that has no reason of its own. */
export const httpStatusText = (status: number | string | undefined): string =>
  `HTTP status ${status}`;

export const otherMemberText = "leads to another member";

/** Why a proxy has refused a CONNECT request. */
export const proxyTexts = { unreachable: "the proxy cannot reach the server" } as const;

/** Why no proxy was used, although the environment names one. */
export const unusedProxyTexts = {
  noOption: "is ignored without --http-proxy",
  noVariable: "no proxy is used",
} as const;
