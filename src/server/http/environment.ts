// The limits, counters and JSON readers that all calls of the HTTP API share.
import type { DeadlineWheel } from "../grpc/deadlines.ts";
import type { GrpcStats } from "../grpc/stats.ts";
import type { HttpLimits } from "./exchange.ts";
import { JsonReader } from "./jsonReader.ts";

export class CallEnvironment {
  readonly limits: HttpLimits;
  readonly deadlines: DeadlineWheel;
  /** Counts calls over JSON together with those over gRPC. */
  readonly stats: GrpcStats;
  /**
   * Called when a method throws an error that is not a rejection. It may throw, but must never
   * swallow the error.
   */
  readonly onInternalError: (error: unknown) => void;
  readonly #base64Reader = new JsonReader({ utf8: false });
  readonly #utf8Reader = new JsonReader({ utf8: true });

  constructor(parts: {
    readonly limits: HttpLimits;
    readonly deadlines: DeadlineWheel;
    readonly stats: GrpcStats;
    readonly onInternalError: (error: unknown) => void;
  }) {
    this.limits = parts.limits;
    this.deadlines = parts.deadlines;
    this.stats = parts.stats;
    this.onInternalError = parts.onInternalError;
  }

  /** The result of reading is valid until the reader is used again. */
  reader(utf8: boolean): JsonReader {
    return utf8 ? this.#utf8Reader : this.#base64Reader;
  }
}
