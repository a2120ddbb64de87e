// WebSockets of a browser, or of another runtime that has them as a global.

import { isArrayBuffer } from "../../base/builtins.ts";
import { createFailure } from "../../net/connectFailure.ts";
import { BatchTransport, createLoss, type Dial, whenClosed } from "./transport.ts";

/** The part of a browser's WebSocket that is used. */
interface WebSocketLike {
  binaryType: string;
  readonly bufferedAmount: number;
  onmessage: ((event: { readonly data: unknown }) => void) | null;
  onclose: ((event: { readonly reason?: string; readonly code?: number }) => void) | null;
  onerror: (() => void) | null;
  send(bytes: Uint8Array): void;
  close(): void;
}

export type WebSocketClass = new (url: string) => WebSocketLike;

export function dialWith(Socket: WebSocketClass): Dial {
  return (url, listener) => {
    const socket = new Socket(url);
    let isOpen = false;
    socket.binaryType = "arraybuffer";

    // Wait for the first message instead of `onopen`: a member that accepts this page sends a
    // greeting, and one that refuses it sends the reason and closes.
    socket.onmessage = ({ data }) => {
      if (!isOpen) {
        isOpen = true;
        listener.onOpen(
          new BatchTransport({
            send: (batch) => socket.send(batch),
            hold() {},
            progress: () => socket.bufferedAmount,
            hidesProgress: true,
            canReconnect: true,
          }),
        );
      }
      listener.onBatch(isArrayBuffer(data) ? new Uint8Array(data) : undefined);
    };

    socket.onclose = ({ reason, code }) => {
      const failure = isOpen
        ? createLoss(reason || "the connection was lost", code)
        : createFailure("upgrade", "CLOSED", reason || "the member is unreachable");
      listener.onClose(failure);
    };
    // Browsers give no details here, and `onclose` follows.
    socket.onerror = () => {};
    whenClosed(listener, () => socket.close());
  };
}
