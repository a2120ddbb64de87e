// The WebSocket transport on Node.
import { WebSocket } from "ws";
import { connectTimeoutMessage, dial } from "../../protocol/net/dial.ts";
import { quietTimer } from "../platform.ts";
import type { TlsOptions } from "./tlsOptions.ts";
import {
  BatchTransport,
  handshakeMsDefault,
  type TransportListener,
  whenClosed,
} from "./transport.ts";

/** Largest batch from a member, with one very large response. */
const frameBytesMax = 512 << 20;

/**
 * @returns the error if the server does not accept the WebSocket; it may still support gRPC.
 * @throws if the server is unreachable.
 */
export async function openWebSocket(
  url: string,
  listener: TransportListener,
  tls: TlsOptions | undefined,
): Promise<Error | undefined> {
  const timer = quietTimer(() => listener.onClose(connectTimeoutMessage), handshakeMsDefault);
  const socket = await dial(new URL(url), { tls, signal: listener.signal }).finally(timer.stop);
  whenClosed(listener, () => socket.destroy());
  const webSocket = new WebSocket(url, {
    createConnection: () => socket,
    perMessageDeflate: false,
    handshakeTimeout: handshakeMsDefault,
    maxPayload: frameBytesMax,
  });
  return new Promise((resolve) => {
    webSocket.on("error", resolve);
    webSocket.on("open", () => {
      let reason = "the connection was lost";
      webSocket.on("error", (error) => {
        reason = error.message;
      });
      webSocket.on("close", (code) => listener.onClose(reason, code));
      webSocket.on("message", (data, isBinary) => listener.onBatch(isBinary ? data : undefined));
      listener.onOpen(
        new BatchTransport({
          send: (batch) => webSocket.send(batch, { binary: true, compress: false }),
          hold: (isHeld) => (isHeld ? socket.ref() : socket.unref()),
          progress: () => socket.bytesRead - webSocket.bufferedAmount,
          canReconnect: true,
        }),
      );
      resolve(undefined);
    });
  });
}
