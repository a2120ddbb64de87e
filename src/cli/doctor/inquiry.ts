// The requests of one run of doctor. They share its timeout, and the checks that lack their response
// are listed in the report.
import { isError } from "../../base/builtins.ts";
import { EtcdError } from "../../base/errors.ts";
import type { ClusterConnection } from "../clusterConnection.ts";
import { ExitCode, Failure } from "../failure.ts";

/** Checks that could not be made. */
export type Skipped = {
  /** What was not checked, such as "the quotas of prefixes". */
  readonly checks: string;
  /** The name of the member that was asked, if there is one. */
  readonly member?: string;
  readonly reason: string;
};

/** A member that does not respond must leave time for the later requests to the others. */
const earlyShare = 0.75;

export class Inquiry {
  readonly cluster: ClusterConnection;
  readonly skipped: Skipped[] = [];
  readonly #endMs: number;

  constructor(cluster: ClusterConnection, timeoutMs: number) {
    this.cluster = cluster;
    this.#endMs = performance.now() + timeoutMs;
  }

  /**
   * Reads from one URL. A single request of `read` ends in time by itself. A second one must be
   * limited to `timeLeftMs`.
   *
   * @param options.isLast no other request waits for this one, so it may use all the remaining time.
   * @returns the result, or a failure whose `cause` is the member's error, if it has sent one.
   */
  async at<T>(
    url: string,
    read: (member: ClusterConnection, timeLeftMs: () => number) => Promise<T>,
    { isLast = false } = {},
  ): Promise<T | Failure> {
    const startMs = performance.now();
    const timeoutMs = rounded((this.#endMs - startMs) * (isLast ? 1 : earlyShare));
    const member = this.cluster.at(url, timeoutMs);
    try {
      return await read(member, () => rounded(startMs + timeoutMs - performance.now()));
    } catch (error) {
      if (error instanceof Failure) return error;
      // A proxy may damage a response in JSON.
      if (!(error instanceof EtcdError || (isError(error) && error.name === "SyntaxError")))
        throw error;
      return new Failure(error.message, ExitCode.error, { cause: error });
    } finally {
      member.close();
    }
  }
}

/** Error messages state the timeout. 0 would mean that there is none. */
const rounded = (ms: number): number => Math.max(1, Math.floor(ms > 1_000 ? ms - (ms % 100) : ms));
