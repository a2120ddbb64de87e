// Interfaces through which deterministic modules reach their environment. The simulator and the
// server implement them.

/** Time that only moves forward, in milliseconds from an arbitrary start. */
export interface Clock {
  nowMs(): number;
}

/** Uniformly distributed numbers; seeded in tests and in the simulator. */
export interface Random {
  /** @returns an integer in [0, `below`); `below` is at most 2^32. */
  integer(below: number): number;
}

/** Diagnostic messages. `fields` are plain values: never secrets or client data. */
export interface Log {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
}
export type LogFields = Readonly<Record<string, string | number | boolean | bigint>>;

/** Reports the progress of a long operation from time to time; `total` is 0 if unknown. */
export type OnProgress = (done: number, total: number) => void;

/** Discards everything. */
export const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {} };

/** How a thread has spent its time since it started. */
export interface ThreadTimes {
  readonly runningMs: number;
  /** The time in which it could have run, but had no processor. */
  readonly waitingMs: number;
}
