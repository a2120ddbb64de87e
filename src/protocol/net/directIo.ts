// Reads and writes a socket without Node's stream layers, which cost more than the system call for a small message.
// Node has no public API for this on an accepted socket. Both functions test for the internals that they need, and
// leave the bytes to the socket's stream if those are missing.
import { writeSync } from "node:fs";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";

type SocketInternals = Duplex & {
  readonly _handle?: { readonly fd?: number; useUserBuffer?(buffer: Uint8Array): void } | null;
  [option: symbol]: unknown;
};

/** Other runtimes imitate the names of Node's internals, but not their behaviour. */
const isNode = process.versions.bun === undefined && process.versions.deno === undefined;

/** Shared by the sockets of a thread. It has the size of Node's own reads. */
const readBuffer = new Uint8Array(65_536);

/**
 * Makes the socket call `onRead` instead of emitting "data", as the `onread` option of `net.connect` does. The owner
 * must also listen for "data", which delivers the first chunk, and all chunks if the socket lacks this feature.
 * @param onRead receives `bytes[0, length)`, which are valid only during the call.
 */
export function readDirectly(
  stream: Duplex,
  onRead: (bytes: Uint8Array, length: number) => void,
): void {
  if (!isNode || !(stream instanceof Socket)) return;
  const socket = stream as Duplex as SocketInternals;
  const [buffer, callback] = ["kBuffer", "kBufferCb"].map((name) =>
    Object.getOwnPropertySymbols(socket).find(({ description }) => description === name),
  );
  if (buffer === undefined || callback === undefined) return;
  socket.prependListener("data", function switchOver(): void {
    // Chunks that the stream has buffered must be delivered first.
    if (socket.readableLength > 0) return;
    socket.off("data", switchOver);
    if (socket._handle?.useUserBuffer === undefined) return;
    socket[buffer] = readBuffer;
    socket[callback] = (length: number): void => onRead(readBuffer, length);
    socket._handle.useUserBuffer(readBuffer);
  });
}

/**
 * Passes as much of `bytes[0, length)` to the kernel as it accepts at once. `socket.bytesWritten` does not count it.
 * @returns the number of bytes written, which is 0 with TLS, on Windows and while earlier writes are queued. The
 * caller passes the rest to `socket.write`.
 */
export function writeDirectly(socket: Duplex, bytes: Uint8Array, length: number): number {
  if (!isNode || socket.writableLength > 0 || socket.constructor !== Socket) return 0;
  const fd = (socket as Duplex as SocketInternals)._handle?.fd ?? -1;
  if (fd < 0) return 0;
  try {
    return writeSync(fd, bytes, undefined, length);
  } catch {
    // The kernel's buffer is full, or the connection has failed, which `socket.write` then reports.
    return 0;
  }
}
