// Connects an embedded client with a member thread over a MessagePort.
import type { MessagePort } from "node:worker_threads";
import {
  BatchTransport,
  type TransportListener,
  whenClosed,
} from "../client/connection/transport.ts";
import { postBytes } from "../protocol/batch/postBytes.ts";

export const embeddedTransport =
  (port: MessagePort) =>
  (listener: TransportListener): void => {
    port.on("message", (batch) => listener.onBatch(batch));
    port.on("close", () => listener.onClose(undefined));
    whenClosed(listener, () => port.close());
    listener.onOpen(
      new BatchTransport({
        send: (batch) => postBytes(port, batch),
        hold: (isHeld) => (isHeld ? port.ref() : port.unref()),
        progress: () => 0,
      }),
    );
  };
