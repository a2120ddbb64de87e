// Connects an embedded client with a member thread over a MessagePort.
import type { MessagePort } from "node:worker_threads";
import type { BatchPort } from "../client/connection/batchPort.ts";
import { postBytes } from "../protocol/batch/postBytes.ts";

export function portOfEmbedded(port: MessagePort): BatchPort {
  const connection: BatchPort = {
    onBatch: () => {},
    onOpen: () => {},
    onClose: () => {},
    progress: 0,
    wasOpen: true,
    wasTooLong: false,
    post: (batch) => postBytes(port, batch),
    close: () => port.close(),
    hold: () => port.ref(),
    release: () => port.unref(),
  };
  port.on("message", (message: unknown) =>
    connection.onBatch(message instanceof Uint8Array ? message : undefined),
  );
  port.on("close", () => connection.onClose());
  return connection;
}
