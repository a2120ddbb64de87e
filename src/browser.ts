// biome-ignore-all lint/performance/noBarrelFile: this is an entry point of the package.
// The package's exports for browsers: the client over WebSockets, without modules of Node.

import { Client } from "./client/client.ts";
import { asUser } from "./client/connection/authChannel.ts";
import { dialWith, type WebSocketClass } from "./client/connection/browserSocket.ts";
import { memberUrl, splitAddresses, webSocketUrl } from "./client/connection/memberUrl.ts";
import { SocketChannel, type SocketOptions } from "./client/connection/socketChannel.ts";
import { socketOptions } from "./client/options.ts";
import { rejectUnknownOptions } from "./client/unknownOptions.ts";

export type { SocketOptions as ConnectOptions } from "./client/connection/socketChannel.ts";
export * from "./client/publicApi.ts";

/**
 * Connects to members of Quorlet over WebSockets. An address is `host:port` or a URL. Lost
 * connections are opened again automatically.
 *
 * @throws {TypeError} if an address is invalid.
 */
export function connect(
  addresses: string | readonly string[],
  options: SocketOptions = {},
): Client {
  rejectUnknownOptions("connect", options, socketOptions);
  const { WebSocket, location } = globalThis as unknown as BrowserGlobals;
  const isSecure = location?.protocol === "https:";
  const urls = splitAddresses(addresses).map((text) => webSocketUrl(memberUrl(text, { isSecure })));
  const channel = new SocketChannel(urls, dialWith(WebSocket), options, { warnsIfUnreached: true });
  return new Client(asUser(channel, options));
}

interface BrowserGlobals {
  readonly WebSocket: WebSocketClass;
  readonly location?: { readonly protocol: string };
}
