// Asks an HTTP proxy to connect a socket to a server, with the method CONNECT (RFC 9110, 9.3.6).
import { request, STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import querystring from "node:querystring";
import { portOf } from "./proxyRules.ts";

/** @param socket is connected to the proxy, and then carries the server's bytes. */
export function requestConnect(socket: Socket, proxy: URL, target: URL): Promise<Socket> {
  const host = `${target.hostname}:${portOf(target)}`;
  const login = Buffer.from(querystring.unescape(`${proxy.username}:${proxy.password}`));
  const hasLogin = login.length > 1;
  const headers = {
    host,
    connection: "keep-alive",
    ...(hasLogin && { "proxy-authorization": `Basic ${login.toString("base64")}` }),
  };
  return new Promise((resolve, reject) => {
    // Node removes its own listener before the caller can add one.
    socket.on("error", reject);
    request({ method: "CONNECT", path: host, headers, createConnection: () => socket })
      .on("error", reject)
      .on("connect", ({ statusCode = 0 }, _, head) => {
        if (head.length > 0) socket.unshift(head);
        if (statusCode >= 200 && statusCode < 300) return resolve(socket);
        // The proxy's own text is not shown, because it may repeat the request's headers.
        const status = `${statusCode} ${STATUS_CODES[statusCode] ?? ""}`.trim();
        reject(new Error(`CONNECT ${host} returned ${status}: ${causeOf(statusCode, hasLogin)}`));
      })
      .end();
  });
}

function causeOf(status: number, hasLogin: boolean): string {
  if (status >= 500) return "the proxy cannot reach the server";
  if (status !== 401 && status !== 407) return "the proxy must allow CONNECT to this host and port";
  return hasLogin
    ? "the proxy rejected the user and password, or does not accept Basic authentication"
    : "add a user and password to the proxy's URL";
}
