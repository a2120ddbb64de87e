// A watcher that selects no events. Its member reports its reserved ID to `doctor`.
import { emptyBytes } from "../base/bytes.ts";
import type { Channel, ClientStream } from "../client/connection/channel.ts";
import { Malformed } from "../protocol/proto/reader.ts";
import { WatchFilter } from "../protocol/proto/watch.ts";
import { decodeWatchHead, encodeWatchRequest } from "../protocol/proto/watchCodec.ts";
import { Writer } from "../protocol/proto/writer.ts";

export class WatchSignal {
  readonly #channel: Channel;
  readonly #watchId: number;
  #stream: ClientStream | undefined;

  constructor(channel: Channel, watchId: number) {
    this.#channel = channel;
    this.#watchId = watchId;
  }

  /** A watch that has ended is opened again by the next call. */
  update(isOpen: boolean): void {
    if (!isOpen) this.close();
    else this.#stream ??= this.#open();
  }

  close(): void {
    this.#stream?.cancel();
    this.#stream = undefined;
  }

  #open(): ClientStream {
    const onEnd = (): void => {
      if (this.#stream === stream) this.close();
    };
    const onMessage = (message: Uint8Array): void => {
      const response = decodeWatchHead(message);
      if (response instanceof Malformed || response.canceled) onEnd();
    };
    const stream: ClientStream = this.#channel.stream(
      "/etcdserverpb.Watch/Watch",
      { onMessage, onEnd },
      { followsLeader: true },
    );

    const create = {
      key: Uint8Array.of(0),
      rangeEnd: emptyBytes,
      startRevision: 0,
      progressNotify: false,
      filters: [WatchFilter.noPut, WatchFilter.noDelete],
      prevKv: false,
      watchId: this.#watchId,
      fragment: false,
    };
    stream.send(encodeWatchRequest(new Writer(), { kind: "create", create }));
    return stream;
  }
}
