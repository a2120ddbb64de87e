// The messages of a server stream as an async iterator. The member sends more as they are read.
import type { EtcdError } from "../base/errors.ts";
import type { Channel, ClientStream, StreamOptions, StreamReader } from "./connection/channel.ts";
import { errReconnected } from "./connection/retry.ts";
import { pauseIfDue } from "./timeSlice.ts";

interface StreamCall {
  readonly path: string;
  /** The first message that the client sends. */
  readonly request: Uint8Array;
  readonly options: StreamOptions;
  /** Receives the stream, to send further messages. By default, the sending side is closed. */
  readonly onOpen?: (stream: ClientStream) => void;
}

/** Yields messages that own their memory. Throws the error that ends the stream. */
export async function* readServerStream(
  channel: Channel,
  { path, request, options, onOpen }: StreamCall,
): AsyncGenerator<Uint8Array, void> {
  const messages: Uint8Array[] = [];
  let end: { readonly error: EtcdError | undefined } | undefined;
  let wake = (): void => {};
  // Until its first message, a stream without further requests can move to a new connection.
  let mayReopen = onOpen === undefined;

  const reader: StreamReader = {
    onMessage: (message) => {
      mayReopen = false;
      messages.push(message.slice());
      stream.pause();
      wake();
    },
    onEnd: (error) => {
      if (mayReopen && error === errReconnected) stream = open();
      else end = { error };
      wake();
    },
  };

  function open(): ClientStream {
    const opened = channel.stream(path, reader, options);
    opened.send(request);
    if (onOpen === undefined) opened.halfClose();
    else onOpen(opened);
    return opened;
  }

  let stream = open();

  try {
    for (;;) {
      const message = messages.shift();
      if (message !== undefined) {
        await pauseIfDue();
        yield message;
      } else if (end !== undefined) {
        break;
      } else {
        stream.resume();
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    }
    if (end.error !== undefined) throw end.error;
  } finally {
    stream.cancel();
  }
}
