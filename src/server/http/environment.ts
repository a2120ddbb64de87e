// The limits, counters and JSON reader that all calls of the HTTP API share.
import type { DeadlineWheel } from "../grpc/deadlines.ts";
import type { GrpcStats } from "../grpc/stats.ts";
import type { HttpLimits } from "./exchange.ts";
import type { JsonReader } from "./jsonReader.ts";

export interface CallEnvironment {
  readonly limits: HttpLimits;
  readonly deadlines: DeadlineWheel;
  /** Counts calls over JSON together with those over gRPC. */
  readonly stats: GrpcStats;
  /**
   * Called when a method throws an error that is not a rejection. It may throw, but must never
   * swallow the error.
   */
  readonly onInternalError: (error: unknown) => void;
  /** The result of reading is valid until the reader is used again. */
  readonly reader: JsonReader;
}
