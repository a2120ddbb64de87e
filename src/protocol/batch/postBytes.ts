// Sends bytes to another thread in the cheaper of two ways.
import type { MessagePort } from "node:worker_threads";
import { copyBytes, fillsItsBuffer } from "../../base/bytes.ts";

/**
 * Above this size, transferring is cheaper than copying. CPU of both threads in µs per message,
 * transferred / copied: 4.5 / 4.5 at 1 KiB, 4.3 / 9 at 4 KiB, 5 / 12 at 16 KiB, 9 / 22 at 64 KiB,
 * 12 / 73 at 256 KiB.
 */
export const transferBytesMin = 1_024;

/**
 * Posts `bytes`, which must not be used afterwards. Only an array that fills its buffer is
 * transferred.
 */
export function postBytes(port: MessagePort, bytes: Uint8Array): void {
  if (bytes.length < transferBytesMin || !fillsItsBuffer(bytes)) port.postMessage(ownBytes(bytes));
  else port.postMessage(bytes, [bytes.buffer as ArrayBuffer]);
}

// Copy a view, since cloning it would copy its whole buffer.
function ownBytes(bytes: Uint8Array): Uint8Array {
  return fillsItsBuffer(bytes) ? bytes : copyBytes(bytes);
}
