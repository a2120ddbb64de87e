// Reads a page that a member serves besides gRPC, such as /metrics.
import { TLSSocket } from "node:tls";
import { minOf } from "../base/extremes.ts";
import type { TlsOptions } from "../client/connection/tlsOptions.ts";
import { httpRequest } from "../protocol/net/httpRequest.ts";
import { remoteChain } from "../server/tls/remoteCertificate.ts";
import type { Endpoint } from "./endpoints.ts";

const pageMsMax = 2_000;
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

/** @returns undefined if that fails, since the other results are still useful. */
export function readPage(
  { origin, socketPath }: Endpoint,
  path: string,
  tls: TlsOptions,
): Promise<Page | undefined> {
  return new Promise((resolve) => {
    const sentMs = Date.now();
    const request = httpRequest(new URL(path, origin), { tls, socketPath, timeoutMs: pageMsMax });
    request.on("response", (response) => {
      const { socket, headers, statusCode } = response;
      const times = { sentMs, receivedMs: Date.now(), dateMs: Date.parse(headers.date ?? "") };
      const chain = socket instanceof TLSSocket ? remoteChain(socket) : [];
      const certificateExpiryMs = minOf(chain.map(({ validTo }) => Date.parse(validTo)));
      let text = "";
      response.setEncoding("utf8");
      response.on("data", (part: string) => {
        text += part;
        if (text.length > pageBytesMax) request.destroy();
      });
      // A readiness check that fails sends its reason with status 503.
      const hasText = statusCode === 200 || (statusCode === 503 && path.startsWith("/readyz"));
      response.on("end", () =>
        resolve(hasText ? { text, ...times, certificateExpiryMs } : undefined),
      );
      response.on("error", () => resolve(undefined));
    });
    request.on("error", () => resolve(undefined));
    request.on("close", () => resolve(undefined));
    request.end();
  });
}
