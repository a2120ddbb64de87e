// Passes a socket's long writes to the kernel in pieces, without changing its bytes. Node reports a
// write only when all of it is sent, and joins all queued writes into one, so a client that reads
// slowly would look like one that reads nothing.
import type { Writable } from "node:stream";

export const pieceBytesMax = 65_536;

interface Write {
  readonly chunk: Buffer | string;
  readonly encoding: BufferEncoding;
}

type Done = (error?: Error | null) => void;

/** @param onProgress is called when a piece of a long write has been sent. */
export function writeInPieces(socket: Writable, onProgress: () => void): void {
  const { _write: writeOne, _writev: writeMany } = socket;
  if (!writeMany) return;

  const sendNext = (pieces: Iterator<Write[]>, done: Done): void => {
    const piece = pieces.next();
    if (piece.done) {
      done();
      return;
    }

    writeMany.call(socket, piece.value, (error) => {
      if (error) {
        done(error);
        return;
      }
      onProgress();
      // The callback may be synchronous, and the stack would then grow with every piece.
      process.nextTick(sendNext, pieces, done);
    });
  };

  socket._write = (chunk: Write["chunk"], encoding, done) => {
    if (chunk.length <= pieceBytesMax) writeOne.call(socket, chunk, encoding, done);
    else sendNext(splitIntoPieces([{ chunk, encoding }]), done);
  };
  socket._writev = (writes: Write[], done) => {
    const length = writes.reduce((sum, { chunk }) => sum + chunk.length, 0);
    if (length <= pieceBytesMax) writeMany.call(socket, writes, done);
    else sendNext(splitIntoPieces(writes), done);
  };
}

function* splitIntoPieces(writes: readonly Write[]): Generator<Write[]> {
  let piece: Write[] = [];
  let freeBytes = pieceBytesMax;

  for (const { chunk, encoding } of writes) {
    let rest = chunk;
    while (rest.length > freeBytes) {
      const bytes = typeof rest === "string" ? Buffer.from(rest, encoding) : rest;
      piece.push({ chunk: bytes.subarray(0, freeBytes), encoding });
      yield piece;

      rest = bytes.subarray(freeBytes);
      piece = [];
      freeBytes = pieceBytesMax;
    }
    piece.push({ chunk: rest, encoding });
    freeBytes -= rest.length;
  }
  yield piece;
}
