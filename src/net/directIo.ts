// Reads and writes a socket without Node's stream layers, which cost more than the system call for
// a small message. Node has no public API for this on an accepted socket. The functions test for
// the internals that they need, and leave the bytes to the socket's stream if those are missing.
import { writeSync } from "node:fs";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";

interface Handle {
  readonly fd?: number;
  readonly bytesRead: number;
  onread?: (chunk: unknown) => unknown;
  useUserBuffer?(buffer: Uint8Array): void;
}

type SocketInternals = Duplex & {
  readonly _writableState?: { readonly length?: number };
  [field: symbol]: unknown;
};

/** Other runtimes imitate the names of Node's internals, but not their behaviour. */
const isNode = process.versions.bun === undefined && process.versions.deno === undefined;

/** The sockets of a thread share this buffer. It has the size of Node's own reads. */
const readBuffer = new Uint8Array(65_536);

/** Keys of a socket's handle, and of the buffer whose presence makes `pause` stop the handle. */
const socketKeys = isNode ? Object.getOwnPropertySymbols(new Socket()) : [];
const [handleKey, bufferKey] = ["kHandle", "kBuffer"].map((name) =>
  socketKeys.find(({ description }) => description === name),
);

const handleOf = (socket: Duplex): Handle | undefined =>
  handleKey && ((socket as SocketInternals)[handleKey] as Handle | undefined);

/** Returns -1 if the socket is closed, or the runtime does not show its descriptor. */
export const descriptorOf = (socket: Duplex): number => handleOf(socket)?.fd ?? -1;

/** The same as `socket.writableLength`, without its getter. */
export const queuedBytes = (socket: Duplex): number =>
  (isNode ? (socket as SocketInternals)._writableState?.length : undefined) ??
  socket.writableLength;

/**
 * Makes the socket call `onRead` instead of emitting "data", as the `onread` option of
 * `net.connect` does. The owner must also listen for "data", which delivers the first chunk, and
 * all chunks if the socket lacks this feature. The socket must have no timeout, since these reads
 * do not refresh it.
 * @param onRead receives `bytes[0, length)`, which are valid only during the call. The array is
 *   always the same.
 */
export function readDirectly(
  socket: Duplex,
  onRead: (bytes: Uint8Array, length: number) => void,
): void {
  if (bufferKey === undefined || !(socket instanceof Socket)) return;

  socket.prependListener("data", function switchOver(): void {
    // Chunks that the stream has buffered must be delivered first.
    if (socket.readableLength > 0) return;
    socket.off("data", switchOver);

    const handle = handleOf(socket);
    const onStreamRead = handle?.onread;
    if (!handle?.useUserBuffer || !onStreamRead || !(handle.bytesRead > 0)) return;

    let consumedBytes = handle.bytesRead;
    handle.onread = (chunk) => {
      const length = handle.bytesRead - consumedBytes;
      consumedBytes += length;
      if (length > 0) onRead(readBuffer, length);
      // Node handles errors and the end of the stream.
      else onStreamRead.call(handle, chunk);
    };

    // If the assignment had no effect, Node's own callback would not find the data in this buffer.
    if (handle.onread === onStreamRead) return;
    (socket as Duplex as SocketInternals)[bufferKey] = readBuffer;
    handle.useUserBuffer(readBuffer);
  });
}

/**
 * Passes as much of `bytes[0, length)` to the kernel as it accepts at once. `socket.bytesWritten`
 * does not count it.
 * @returns the number of bytes written, which is 0 with TLS, on Windows and while earlier writes
 *   are queued. The caller passes the rest to `socket.write`.
 */
export function writeDirectly(socket: Duplex, bytes: Uint8Array, length: number): number {
  if (socket.constructor !== Socket || queuedBytes(socket) > 0) return 0;
  const fd = descriptorOf(socket);
  if (fd < 0) return 0;

  try {
    return writeSync(fd, bytes, undefined, length);
  } catch {
    // The kernel's buffer is full, or the connection has failed, which `socket.write` then reports.
    return 0;
  }
}
