// Asks an HTTP proxy to connect a socket to a server, with the method CONNECT (RFC 9110, 9.3.6).
import { request, STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import querystring from "node:querystring";
import { type ConnectFailure, codeOfProxyStatus, createFailure } from "./connectFailure.ts";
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
        const failure = explainStatus(`CONNECT ${host} returned ${status}`, statusCode, hasLogin);
        // Without a login, no account can be locked.
        if (failure.code === "PROXY_LOGIN_REJECTED") pauseAfterFailedLogin(route, failure.message);
        else obeyRetryAfter(route, failure.message, response);
        reject(failure);
      })
      .end();
  });
}

/** Tinyproxy responds with 401. */
const asksForLogin = (status: number): boolean => status === 401 || status === 407;

function explainStatus(problem: string, status: number, hasLogin: boolean): ConnectFailure {
  if (asksForLogin(status)) {
    const code = hasLogin ? "PROXY_LOGIN_REJECTED" : "PROXY_LOGIN_MISSING";
    return createFailure("proxy", code, problem);
  }
  return createFailure("proxy", codeOfProxyStatus(status), `${problem}: ${describeStatus(status)}`);
}

function describeStatus(status: number): string {
  if (status >= 500) return proxyTexts.unreachable;
  if (status === 429) return "the proxy limits the rate of requests";
  return "the proxy must allow CONNECT to this host and port";
}
