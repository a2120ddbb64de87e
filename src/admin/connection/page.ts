// Reads a page that a member serves besides gRPC, such as /metrics.

import { TLSSocket } from "node:tls";
import { minOf } from "../../base/collections/extremes.ts";
import { timerMsMax } from "../../client/numbers.ts";
import type { DialOptions } from "../../net/dial.ts";
import type { Endpoint } from "../../net/endpoint.ts";
import { requestTimeoutText } from "../../net/errorText.ts";
import { httpRequest } from "../../net/httpRequest.ts";
import { remoteChain } from "../../net/remoteCertificate.ts";
import { Failure } from "../failure.ts";

const pageBytesMax = 16 << 20;

export interface Page {
  readonly text: string;
  /** Local times of the request and the response, and the server's Date header (or NaN). */
  readonly sentMs: number;
  readonly receivedMs: number;
  readonly dateMs: number;
  /** The earliest expiry in the server's certificate chain; infinite without TLS. */
  readonly certificateExpiryMs: number;
}

export interface PageLimits {
  /** The timeout of the whole request. */
  readonly timeoutMs: number;
  /** The timeout of the connection attempt alone. */
  readonly connectMs?: number;
}

/** @returns a failure instead of throwing it, since the caller's other results are still useful. */
export function readPage(
  { origin, socketPath, tunnel }: Endpoint,
  path: string,
  { tls, proxy, timeoutMs, connectMs }: PageLimits & Pick<DialOptions, "tls" | "proxy">,
): Promise<Page | Failure> {
  return new Promise((resolve) => {
    const sentMs = Date.now();
    const ended = new AbortController();
    const options = { tls, socketPath, tunnel, proxy, timeoutMs: connectMs, signal: ended.signal };
    let timeoutMessage = requestTimeoutText;
    const onStep = (message: string): void => {
      timeoutMessage = message;
    };
    const request = httpRequest(new URL(path, origin), { ...options, onStep });

    const timer = setTimeout(() => fail(timeoutMessage), Math.min(timeoutMs, timerMsMax));
    function fail(reason: string): void {
      clearTimeout(timer);
      resolve(new Failure(reason));
      ended.abort();
    }

    request.on("response", (response) => {
      const { socket, headers, statusCode } = response;
      const times = { sentMs, receivedMs: Date.now(), dateMs: Date.parse(headers.date ?? "") };
      const chain =
        socket instanceof TLSSocket && origin.startsWith("https") ? remoteChain(socket) : [];
      const certificateExpiryMs = minOf(chain.map(({ validTo }) => Date.parse(validTo)));

      let text = "";
      response.setEncoding("utf8");
      response.on("data", (part: string) => {
        text += part;
        if (text.length > pageBytesMax) fail(`the page exceeds ${pageBytesMax >> 20} MiB`);
      });
      response.on("end", () => {
        clearTimeout(timer);
        resolve({ text, ...times, certificateExpiryMs });
      });
      response.on("error", () => fail("the connection was closed before the end of the page"));

      // A readiness check that fails sends its reason with status 503.
      const hasText = statusCode === 200 || (statusCode === 503 && path.startsWith("/readyz"));
      if (!hasText) fail(`HTTP status ${statusCode}`);
    });
    request.on("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "ECONNRESET") fail("the connection was closed");
      else fail(error.message || `${error.code}`);
    });
    request.end();
  });
}
