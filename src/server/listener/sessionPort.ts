// The member's side of one client's MessagePort or WebSocket. Both carry whole batches.

import type { MessagePort } from "node:worker_threads";
import { isUint8Array } from "../../base/builtins.ts";
import { postBytes } from "../../protocol/batch/postBytes.ts";
import type { SocketMemory } from "../http/socketMemory.ts";

/** No further part of a long response is sent while more than this is unread. */
export const postedBytesMax = 128 << 10;

export interface SessionPort {
  /** Whether the client is the program that runs the member. */
  readonly isOwner?: boolean;
  /** Whether the client is in this process. */
  readonly isEmbedded?: boolean;
  /** The client's address as `host:port`. */
  readonly address?: string;
  /** The user that the client's certificate identifies. */
  readonly commonName?: string | undefined;
  /**
   * Starts delivery, including batches that arrived before. Anything except bytes is passed as
   * undefined.
   */
  listen(onBatch: (batch: Uint8Array | undefined) => void): void;
  /** Called once, for whatever reason the port closes. */
  onClose(closed: () => void): void;
  /** Takes ownership of the bytes. */
  post(batch: Uint8Array): void;
  /** `hasSpace` is called when few bytes are left unread. */
  onCapacity(hasSpace: () => void): void;
  /** Bytes that the other side has not read yet, as far as known. */
  readonly backlogBytes: number;
  /** A client in the same process has no memory account. */
  readonly memory?: SocketMemory;
  /** While the port is throttled, nothing more is read from the client. */
  setThrottled?(isThrottled: boolean): void;
  close(): void;
}

export function overMessagePort(port: MessagePort, isOwner = false): SessionPort {
  return {
    isOwner,
    isEmbedded: true,
    listen(onBatch) {
      port.on("message", (message: unknown) =>
        onBatch(isUint8Array(message) ? message : undefined),
      );
    },
    onClose(closed) {
      port.on("close", closed);
    },
    post: (batch) => postBytes(port, batch),
    // The other end belongs to this program, so no limit is needed.
    onCapacity: () => {},
    backlogBytes: 0,
    close: () => port.close(),
  };
}
