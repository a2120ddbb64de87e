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

  /** @param retries whether to retry while the cluster is unavailable. */
  async resolve<
    Options extends TimeOptions & CallOptions & { readonly revision?: number | undefined },
  >(given: Options, { retries = false } = {}): Promise<Omit<Options, "at">> {
    const { at, ...options } = given;
    if (at === undefined) return options;
    if (options.revision !== undefined) {
      throw new TypeError("the options at and revision must not be combined");
    }

    // An age such as "1h" must mean the same time in every attempt.
    const time = new Date(toEpochMs(at));
    const lookUp = (wait: CallOptions): Promise<TimedRevision> => this.revisionAt(time, wait);
    const { revision } = await (retries ? retryWithin(given, lookUp) : lookUp(given));
    return { ...options, revision };
  }

  iterate<Options extends TimeOptions & WaitOptions, T>(
    options: Options,
    open: (options: Omit<Options, "at">) => AsyncGenerator<T, void>,
  ): AsyncGenerator<T, void> {
    if (options.at === undefined) return open(options);
    const resolve = (): Promise<Omit<Options, "at">> => this.resolve(options, { retries: true });
    return (async function* () {
      yield* open(await resolve());
    })();
  }
}
