// Asks an HTTP proxy to connect a socket to a server, with the method CONNECT (RFC 9110, 9.3.6).
import { request, STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import querystring from "node:querystring";
import { proxyTexts } from "./errorText.ts";
import { obeyRetryAfter, pauseAfterFailedLogin, resetBackoff } from "./proxyBackoff.ts";
import { portOf } from "./proxyRules.ts";
import { userAgentHeader } from "./userAgent.ts";

/** A pause applies to one target, since a proxy may accept the same login for others. */
export const nameRoute = (proxy: URL, target: URL): string =>
  `${proxy.href} ${target.hostname}:${portOf(target)}`;

/** @param socket is connected to the proxy, and then carries the server's bytes. */
export function requestConnect(socket: Socket, proxy: URL, target: URL): Promise<Socket> {
  const host = `${target.hostname}:${portOf(target)}`;
  const login = Buffer.from(querystring.unescape(`${proxy.username}:${proxy.password}`));
  const hasLogin = login.length > 1;
  const headers = {
    host,
    ...userAgentHeader,
    connection: "keep-alive",
    ...(hasLogin && { "proxy-authorization": `Basic ${login.toString("base64")}` }),
  };
  const route = nameRoute(proxy, target);

  return new Promise((resolve, reject) => {
    // Node removes its own listener before the caller can add one.
    socket.on("error", reject);
    request({ method: "CONNECT", path: host, headers, createConnection: () => socket })
      .on("error", reject)
      .on("connect", (response, _, head) => {
        const { statusCode = 0 } = response;
        if (head.length > 0) socket.unshift(head);
        if (statusCode >= 200 && statusCode < 300) {
          resetBackoff(route);
          resolve(socket);
          return;
        }

        // The proxy's own text is not shown, because it may repeat the request's headers.
        const status = `${statusCode} ${STATUS_CODES[statusCode] ?? ""}`.trim();
        const reason = `CONNECT ${host} returned ${status}: ${explainStatus(statusCode, hasLogin)}`;
        // Without a login, no account can be locked.
        if (hasLogin && asksForLogin(statusCode)) pauseAfterFailedLogin(route, reason);
        else obeyRetryAfter(route, reason, response);
        reject(new Error(reason));
      })
      .end();
  });
}

/** Tinyproxy responds with 401. */
const asksForLogin = (status: number): boolean => status === 401 || status === 407;

function explainStatus(status: number, hasLogin: boolean): string {
  if (status >= 500) return proxyTexts.unreachable;
  if (status === 429) return "the proxy limits the rate of requests";
  if (!asksForLogin(status)) return "the proxy must allow CONNECT to this host and port";
  return hasLogin ? proxyTexts.wrongLogin : proxyTexts.noLogin;
}
