// A WebSocket on Node as a connection to a member.
import type { IncomingMessage } from "node:http";
import { WebSocket } from "ws";
import type { RawSocket, SocketEvents } from "./socketPort.ts";
import type { TlsOptions } from "./tlsOptions.ts";

const handshakeMsMax = 5_000;
/** Longest batch of a member, with one huge answer. */
const frameBytesMax = 512 << 20;

/** With these errors, no server has answered, so its protocol is unknown. */
const unreachable: ReadonlySet<string> = new Set([
  "ECONNREFUSED",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "ENOTFOUND",
  "EAI_AGAIN",
  "ETIMEDOUT",
]);

export interface WebSocketOptions {
  readonly tls: TlsOptions | undefined;
  /** Called instead of `onClose` if the server does not accept WebSockets. */
  readonly onForeign?: () => void;
}

export function dialWebSocket(
  url: string,
  events: SocketEvents,
  { tls, onForeign }: WebSocketOptions,
): RawSocket {
  const socket = new WebSocket(url, {
    ...tls,
    perMessageDeflate: false,
    handshakeTimeout: handshakeMsMax,
    maxPayload: frameBytesMax,
  });
  let connection: IncomingMessage["socket"] | undefined;
  let isHeld = true;
  let isForeign = false;
  let why = "the connection was lost";
  const apply = (): void => {
    if (isHeld) connection?.ref();
    else connection?.unref();
  };
  socket.on("upgrade", (response: IncomingMessage) => {
    connection = response.socket;
    apply();
  });
  socket.on("open", () => events.onOpen());
  socket.on("message", (data: Buffer, isBinary: boolean) =>
    events.onBytes(isBinary ? data : undefined),
  );
  socket.on("error", (error: NodeJS.ErrnoException) => {
    // The message is empty if several addresses refuse the connection.
    why = error.message || (error.code ?? String(error));
    isForeign = connection === undefined && !unreachable.has(error.code ?? "");
  });
  socket.on("close", (code: number) => {
    if (isForeign && onForeign !== undefined) onForeign();
    else events.onClose(why, code);
  });
  return {
    send: (batch) => socket.send(batch, { binary: true, compress: false }),
    close: () => socket.terminate(),
    progress: () => (connection?.bytesRead ?? 0) - socket.bufferedAmount,
    hold: (held) => {
      isHeld = held;
      apply();
    },
  };
}
