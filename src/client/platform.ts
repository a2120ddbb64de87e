// Functions that differ between Node and browsers.
import { clearTimeout, setImmediate, setTimeout } from "../base/time/realTimers.ts";
import { nextTick } from "../protocol/http2/nextTick.ts";
import { timerMsMax } from "./numbers.ts";

const { process: nodeProcess } = globalThis;

/** The real time. Fake timers replace `performance.now`, but not `process.uptime`. */
export const realTime = {
  // This is imported here because the gRPC modules may load after fake timers are installed.
  nextTick,
  nowMs: nodeProcess?.versions?.node
    ? (): number => nodeProcess.uptime() * 1_000
    : (): number => performance.now(),
  /** Unlike `nowMs`, it advances while the computer sleeps. */
  wallMs: Date.now,
  start: (run: () => void, delayMs: number): ReturnType<typeof globalThis.setTimeout> =>
    setTimeout(run, Math.min(delayMs, timerMsMax)),
  stop: (started: ReturnType<typeof globalThis.setTimeout> | undefined): void =>
    clearTimeout(started),
  afterTurn:
    typeof setImmediate === "function"
      ? (run: () => void): void => void setImmediate(run)
      : createMacrotaskQueue(),
};

/** Runs a function after all pending events, so that the callers they resume can join the turn. */
export const afterTurn = (run: () => void): void => realTime.afterTurn(run);

/** A timer that keeps the process alive. */
export function timer(run: () => void, delayMs: number): { stop(): void } {
  const started = realTime.start(run, delayMs);
  return { stop: () => realTime.stop(started) };
}

/** A timer that does not keep the process alive. */
export function quietTimer(run: () => void, delayMs: number): { stop(): void } {
  const timer = realTime.start(run, delayMs);
  // Browsers return a number.
  if (typeof timer === "object") timer.unref();
  return { stop: () => realTime.stop(timer) };
}

/** Keeps the process alive for work that has no connection yet. */
export class ProcessHold {
  #timer: { stop(): void } | undefined;

  set(isHeld: boolean): void {
    if (isHeld) {
      this.#timer ??= timer(() => {}, timerMsMax);
    } else {
      this.#timer?.stop();
      this.#timer = undefined;
    }
  }
}

// A timer would wait four milliseconds. A microtask would run before resumed callers.
function createMacrotaskQueue(): (run: () => void) => void {
  const { port1, port2 } = new MessageChannel();
  const waiting: (() => void)[] = [];
  Object.assign(port1, { onmessage: () => waiting.shift()?.() });
  return (run) => {
    waiting.push(run);
    port2.postMessage(0);
  };
}

/** Returns 128 random bits as text. Some test environments have no `crypto`. */
export function createSecret(): string {
  const words = new Uint32Array(4).map(() => Math.random() * 2 ** 32);
  globalThis.crypto?.getRandomValues(words);
  return Array.from(words, (word) => word.toString(36).padStart(7, "0")).join("");
}
