// The member's interface for watches that api/ uses. The watch hub implements it.
import type { WatchSink, WatchStream } from "../state/watch/stream.ts";

/** The watchers of one client stream. */
export type WatchCalls = Pick<
  WatchStream,
  | "create"
  | "cancel"
  | "requestProgress"
  | "stall"
  | "drained"
  | "close"
  | "watchers"
  | "clientWatcherCount"
>;

export interface Watches {
  /** Starts a client stream, which `close` ends. The sink is called during turns and ticks. */
  open(sink: WatchSink): WatchCalls;
}
