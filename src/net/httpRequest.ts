// HTTP/1.1 requests and WebSocket handshakes over connections from `dial`.

import { type ClientRequest, type RequestOptions, request } from "node:http";
import type { Socket } from "node:net";
import { type DialOptions, dial } from "./dial.ts";
import { requestTimeoutText } from "./errorText.ts";
import { userAgentHeader } from "./userAgent.ts";

/** Options that make `node:http` or `ws` connect with `dial`. */
export const viaDial = (url: URL, options: DialOptions): object => ({
  createConnection(_: unknown, done: (error: Error | null, socket?: Socket) => void): void {
    dial(url, options).then((socket) => done(null, socket), done);
  },
});

export interface HttpOptions
  extends Omit<DialOptions, "onStep">,
    Pick<RequestOptions, "method" | "headers"> {
  /** Called when a step begins, with the error to report if the caller's own timeout ends it. */
  readonly onStep?: ((timeoutMessage: string) => void) | undefined;
}

/**
 * Starts a request on a new connection. `timeoutMs` limits only connecting, whereas `signal`
 * applies to the whole request.
 */
export function httpRequest(url: URL, options: HttpOptions): ClientRequest {
  const { method, headers, signal, onStep } = options;
  return request(url, {
    // `dial` adds TLS.
    protocol: "http:",
    defaultPort: url.protocol === "https:" ? 443 : 80,
    method,
    headers: { ...userAgentHeader, ...headers },
    signal,
    ...viaDial(url, { ...options, onStep: ({ message }) => onStep?.(message) }),
  }).on("socket", () => onStep?.(requestTimeoutText));
}
