// Holds the generators after their preparation, so that --explain observes only the measurement.
import { setTimeout as delay } from "node:timers/promises";

/** In shared memory: the number of waiting generators, and 1 once they may start. */
export type StartGate = Int32Array;

export const newStartGate = (): StartGate => new Int32Array(new SharedArrayBuffer(8));

export const waitingAt = (gate: StartGate): number => Atomics.load(gate, 0);

export const openGate = (gate: StartGate): void => void Atomics.store(gate, 1, 1);

/** Polls, because the thread must keep serving its connections. */
export async function passGate(gate: StartGate): Promise<void> {
  Atomics.add(gate, 0, 1);
  while (Atomics.load(gate, 1) === 0) await delay(1);
}
