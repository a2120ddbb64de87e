// The WebSocket transport on Node.

import { WebSocket } from "ws";
import { createTimeout, type DialOptions, dial, type OnStep } from "../../net/dial.ts";
import { tunnelBelow } from "../../net/tunnelStream.ts";
import { TunnelError } from "../../net/tunnelUrl.ts";
import { userAgentHeader } from "../../net/userAgent.ts";
import { quietTimer } from "../platform.ts";
import { webSocketUrl } from "./memberUrl.ts";
import {
  BatchTransport,
  createLoss,
  handshakeMsDefault,
  type TransportListener,
  whenClosed,
} from "./transport.ts";

/** The size limit of a batch from a member. It allows for one very large response. */
const frameBytesMax = 512 << 20;

/**
 * @returns the error if the server does not accept the WebSocket; it may still support gRPC.
 * @throws if the server is unreachable.
 */
export async function openWebSocket(
  url: string,
  listener: TransportListener,
  options: DialOptions,
): Promise<Error | undefined> {
  let timeout = createTimeout("tcp");
  const onStep: OnStep = (next) => {
    timeout = next;
  };
  const timer = quietTimer(() => listener.onClose(timeout), handshakeMsDefault);
  const { signal, firstAddress } = listener;
  const dialOptions = { ...options, onStep, signal, firstAddress, isLookupUnref: true };
  const socket = await dial(new URL(url), dialOptions).finally(timer.stop);
  whenClosed(listener, () => socket.destroy());

  // The path of a tunnel's URL is meant for the proxy.
  const target = tunnelBelow(socket) ? webSocketUrl(new URL(url).origin) : url;
  const webSocket = new WebSocket(target, {
    createConnection: () => socket,
    headers: userAgentHeader,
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
      socket.on("error", (error) => {
        if (error instanceof TunnelError) reason = error.message;
      });
      webSocket.on("close", (code) => listener.onClose(createLoss(reason, code)));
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
