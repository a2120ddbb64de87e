// Connections on Node: WebSockets or gRPC, depending on the server. The modules are loaded when
// they are needed, so programs with an embedded cluster start without them.
import { webSocketUrl } from "./memberUrl.ts";
import type { DialSocket, RawSocket, SocketEvents } from "./socketPort.ts";
import type { TlsOptions } from "./tlsOptions.ts";

/**
 * With ws and wss, uses a WebSocket. With http and https, tries a WebSocket first, and gRPC if the
 * server does not support it.
 */
export const dialNode =
  (tls: TlsOptions | undefined): DialSocket =>
  (url, events) => {
    const socket = new LateSocket(events);
    void dial(socket, url, { events, tls });
    return socket;
  };

async function dial(
  late: LateSocket,
  url: string,
  { events, tls }: { readonly events: SocketEvents; readonly tls: TlsOptions | undefined },
): Promise<void> {
  const { dialWebSocket } = await import("./nodeWebSocket.ts");
  const speakGrpc = async (): Promise<void> => {
    const { GrpcSocket } = await import("./grpcChannel.ts");
    late.become(() => new GrpcSocket(url, events, tls));
  };
  late.become(() =>
    url.startsWith("ws")
      ? dialWebSocket(url, events, { tls })
      : dialWebSocket(webSocketUrl(url), events, { tls, onForeign: () => void speakGrpc() }),
  );
}

/**
 * Stands in for a socket while its module is loaded. Nothing is sent before the socket is open, so
 * it only remembers `hold` and `close`.
 */
class LateSocket implements RawSocket {
  #socket: RawSocket | undefined;
  #isHeld = true;
  #isClosed = false;
  readonly #onClose: SocketEvents["onClose"];

  constructor({ onClose }: SocketEvents) {
    this.#onClose = onClose;
  }

  /**
   * @param open may throw, since certificates may have changed since `connect` has checked them.
   */
  become(open: () => RawSocket): void {
    if (this.#isClosed) return;
    try {
      this.#socket = open();
      this.#socket.hold(this.#isHeld);
    } catch (error) {
      this.#onClose(error instanceof Error ? error.message : String(error), 0);
    }
  }

  send(batch: Uint8Array): void {
    this.#socket?.send(batch);
  }

  progress(): number {
    return this.#socket?.progress() ?? 0;
  }

  callsMax(): number {
    return this.#socket?.callsMax?.() ?? Number.POSITIVE_INFINITY;
  }

  close(): void {
    this.#isClosed = true;
    this.#socket?.close();
  }

  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    this.#socket?.hold(isHeld);
  }
}
