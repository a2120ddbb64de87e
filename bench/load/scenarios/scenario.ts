// The interface between the load generator and the operations that it runs.
import type { Caller, OnReply } from "../caller.ts";
import type { LoadTask } from "../loadTask.ts";
import type { KeyPicker } from "./keys.ts";

export interface Scenario {
  /** True if the scenario measures something other than its requests, such as watch events. */
  readonly recordsItself?: boolean;
  /** Runs before the measurement. Client i uses caller i. */
  prepare?(callers: readonly Caller[]): Promise<void>;
  /** Starts one operation, which was due at `dueMs`, and calls `onReply` when it is complete. */
  run(client: number, caller: Caller, onReply: OnReply, dueMs: number): void;
  /** Waits for outstanding events, and records those that are missing. */
  finish?(): Promise<void>;
  /** Ends its work in the background, also after a run that has failed or was stopped. */
  close?(): void;
}

export interface Recorder {
  /** Counts one completed operation. @param nowMs from performance.now(). */
  record(latencyMs: number, nowMs: number): void;
  /** Adds a sample to a row of the per-operation table. It does not count as throughput. */
  recordAs(operation: string, latencyMs: number): void;
  fail(reason: string, count?: number): void;
}

export interface ScenarioParts {
  readonly task: LoadTask;
  readonly keys: KeyPicker;
  readonly recorder: Recorder;
}
