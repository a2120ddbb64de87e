// A client of a real cluster whose requests a test can fail.
import type { EtcdError } from "../../src/base/errors.ts";
import { Client } from "../../src/client/client.ts";
import type { Channel } from "../../src/client/connection/channel.ts";
import type { Cluster } from "../../src/quorlet.ts";

export interface InterceptedClient {
  readonly client: Client;
  /** Returns the error of a request or a new stream, or undefined to let it reach the cluster. */
  failureOf: (path: string) => EtcdError | undefined;
}

const ignore = (): void => {};

export function interceptClient(cluster: Cluster): InterceptedClient {
  const real = cluster.connect();
  const channel: Channel = {
    get closed() {
      return real.closed;
    },
    unary: (path, message, options) => {
      const failure = intercepted.failureOf(path);
      return failure ? Promise.reject(failure) : real.unary(path, message, options);
    },
    stream: (path, reader, options) => {
      const failure = intercepted.failureOf(path);
      if (failure === undefined) return real.stream(path, reader, options);

      queueMicrotask(() => reader.onEnd(failure));
      return { send: ignore, halfClose: ignore, cancel: ignore, pause: ignore, resume: ignore };
    },
    listen: (listener) => real.listen(listener),
    close: () => real.close(),
  };

  const intercepted: InterceptedClient = {
    client: new Client(channel),
    failureOf: () => undefined,
  };
  return intercepted;
}
