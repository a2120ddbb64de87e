// Bounds and measures the memory of a WebSocket's unfinished message. ws limits only its payload,
// and keeps each fragment and each read as a separate object. Its options `maxFragments` and
// `maxBufferedChunks` limit only their number: each fragment can keep a whole read alive, and the
// memory could not be counted in a budget.
import type { Duplex } from "node:stream";
import type { WebSocket } from "ws";
import { joinBytes } from "../base/bytes.ts";
import { PartCompactor } from "../base/memory/partCompactor.ts";

/** The state of ws's parser, which is not public. */
interface Parser {
  /** The payloads of the message's complete frames. */
  readonly _fragments?: Uint8Array[];
  /** The reads that are not parsed yet. It also has parsed ones, but only while ws parses a read. */
  readonly _buffers?: Uint8Array[];
  /** The mask of an incomplete frame, which is a view of a read. */
  _mask?: Uint8Array;
}

/**
 * Call it once the WebSocket is open, so that ws parses each read first.
 * @param onRead receives the memory that remains in use after each read of `stream`.
 */
export function compactUnfinishedMessages(
  webSocket: WebSocket,
  stream: Duplex,
  onRead?: (memoryBytes: number) => void,
): void {
  const parser = (webSocket as { readonly _receiver?: Parser })._receiver;
  if (parser?._fragments === undefined || parser._buffers === undefined) {
    if (onRead) countReceivedBytes(webSocket, stream, onRead);
    return;
  }

  const fragments = new PartCompactor();
  const reads = new PartCompactor();
  stream.on("data", () => {
    const { _fragments = [], _buffers = [], _mask } = parser;
    const memoryBytes = fragments.compact(_fragments) + reads.compact(_buffers);

    // The mask must not be all that keeps a read alive.
    const maskBuffer = _mask?.buffer;
    if (_mask && maskBuffer !== _buffers[0]?.buffer && maskBuffer?.byteLength !== _mask.length) {
      parser._mask = joinBytes([_mask]);
    }
    onRead?.(memoryBytes);
  });
}

/** The estimate for an implementation of ws with another parser. */
function countReceivedBytes(
  webSocket: WebSocket,
  stream: Duplex,
  onRead: (memoryBytes: number) => void,
): void {
  let bytes = 0;
  stream.prependListener("data", ({ length }: Buffer) => {
    bytes += length;
  });
  webSocket.on("message", () => {
    bytes = 0;
  });
  stream.on("data", () => onRead(bytes));
}
