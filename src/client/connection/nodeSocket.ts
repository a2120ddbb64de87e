// Chooses the transport on Node. The modules are loaded when they are needed, so programs with an
// embedded cluster start without them.

import { toConnectFailure } from "../../net/connectFailure.ts";
import type { ProxyRules } from "../../net/proxyRules.ts";
import { innerUrl, tunnelTo } from "../../net/tunnelUrl.ts";
import { webSocketUrl } from "./memberUrl.ts";
import type { TlsOptions } from "./tlsOptions.ts";
import type { Dial } from "./transport.ts";

/**
 * With ws and wss, uses a WebSocket. With http and https, tries a WebSocket first, and gRPC if the
 * server does not support it.
 */
export const dialNode =
  (tls: TlsOptions | undefined, proxy?: ProxyRules): Dial =>
  async (address, listener) => {
    try {
      const url = innerUrl(address);
      const tunnel = tunnelTo("client", address);
      const isWebSocketOnly = url.startsWith("ws");

      const { openWebSocket } = await import("./nodeWebSocket.ts");
      const error = await openWebSocket(isWebSocketOnly ? url : webSocketUrl(url), listener, {
        tls,
        tunnel,
        proxy,
      });
      if (error === undefined) return;

      if (isWebSocketOnly) {
        if (!("code" in error) || error.code !== "ECONNRESET") throw error;
        const { explainEarlyClose } = await import("./tlsMismatch.ts");
        const options = { tls, proxy, signal: listener.signal };
        throw await explainEarlyClose(new URL(url), toConnectFailure("upgrade", error), options);
      }

      const { dialGrpc } = await import("./grpcTransport.ts");
      const status = /^Unexpected server response: (\d+)/.exec(error.message)?.[1];
      dialGrpc(
        url,
        listener,
        { tls, tunnel, proxy },
        status === undefined ? undefined : Number(status),
      );
    } catch (error) {
      listener.onClose(toConnectFailure("upgrade", error));
    }
  };
