// Sends one enrollment request to a member's peer port.

import type { IncomingMessage } from "node:http";
import type { ConnectionOptions } from "node:tls";
import { httpStatusText, requestTimeoutText } from "../net/errorText.ts";
import { httpRequest } from "../net/httpRequest.ts";
import type { ProxyRules } from "../net/proxyRules.ts";
import { innerUrl, tunnelTo } from "../net/tunnelUrl.ts";
import {
  EnrollmentError,
  enrollmentMsMax,
  enrollmentPath,
  type Json,
  type Operation,
  readBody,
  Status,
} from "../pki/protocol.ts";

/** This is enough for the longest list of client certificates. */
const responseLengthMax = 16 << 20;

export interface Target
  extends Pick<ConnectionOptions, "ca" | "cert" | "key" | "ALPNProtocols" | "rejectUnauthorized"> {
  readonly url: string;
  readonly timeoutMs?: number;
  readonly proxy?: ProxyRules;
}

/** @throws {EnrollmentError} if the member rejects the request; other errors if none responds. */
export async function send(
  { url, timeoutMs = enrollmentMsMax, proxy, ...credentials }: Target,
  operation: Operation,
  body: Json = {},
): Promise<Json> {
  const signal = AbortSignal.timeout(timeoutMs);
  const target = new URL(`${innerUrl(url).replace(/\/$/, "")}${enrollmentPath}${operation}`);
  if (target.protocol !== "https:") throw new Error(`the URL must start with https, got ${url}`);

  const tls: ConnectionOptions = {
    // This is set explicitly, so that NODE_TLS_REJECT_UNAUTHORIZED has no effect.
    rejectUnauthorized: true,
    // The peer CA certifies only members, and any member will do, under any address.
    checkServerIdentity: () => undefined,
    ...credentials,
  };

  let timeoutMessage = requestTimeoutText;
  const onStep = (message: string): void => {
    timeoutMessage = message;
  };
  const tunnel = tunnelTo("peer", url);
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    httpRequest(target, { method: "POST", tls, signal, tunnel, proxy, onStep })
      .on("response", resolve)
      .on("error", (error) => reject(signal.aborted ? new Error(timeoutMessage) : error))
      .end(JSON.stringify(body));
  });

  const { statusCode = Status.unavailable } = response;
  const json = await readBody(response, responseLengthMax);
  if (statusCode === 200) return json;
  const reason = json.error ?? httpStatusText(statusCode);
  throw new EnrollmentError(statusCode, `${reason}`);
}

/** Whether repeating the request cannot help. */
export const isFinal = (error: unknown): error is EnrollmentError =>
  error instanceof EnrollmentError && error.status !== Status.unavailable;
