// Replaces the option `at` of a call by the revision that was current at that time.

import type { CallOptions, Channel } from "../connection/channel.ts";
import { retryWithin, type WaitOptions } from "../connection/retry.ts";
import { unaryCall } from "../unaryCall.ts";
import {
  type PointInTime,
  revisionAt,
  type TimedRevision,
  type TimeOptions,
  toEpochMs,
  withRevision,
} from "./times.ts";

export class TimeResolver {
  readonly #channel: Channel;

  constructor(channel: Channel) {
    this.#channel = channel;
  }

  revisionAt(at: PointInTime, options: CallOptions): Promise<TimedRevision> {
    return revisionAt(
      (path, request) => unaryCall(this.#channel, { path, name: "revisionAt" }, request, options),
      toEpochMs(at),
    );
  }

  resolve<Options extends TimeOptions & CallOptions>(
    options: Options,
  ): Promise<Omit<Options, "at">> {
    return withRevision(options, (at) => this.revisionAt(at, options));
  }

  /** Like `resolve`, but retries while the cluster is unavailable. */
  resolveWithRetries<Options extends TimeOptions & WaitOptions>(
    options: Options,
  ): Promise<Omit<Options, "at">> {
    return withRevision(options, (at) => {
      // An age such as "1h" must mean the same time in every attempt.
      const time = new Date(toEpochMs(at));
      return retryWithin(options, (wait) => this.revisionAt(time, wait));
    });
  }

  iterate<Options extends TimeOptions & WaitOptions, T>(
    options: Options,
    open: (options: Omit<Options, "at">) => AsyncGenerator<T, void>,
  ): AsyncGenerator<T, void> {
    if (options.at === undefined) return open(options);
    const resolve = (): Promise<Omit<Options, "at">> => this.resolveWithRetries(options);
    return (async function* () {
      yield* open(await resolve());
    })();
  }
}
