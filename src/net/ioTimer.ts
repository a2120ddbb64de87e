// A timer for deciding that a response is late. After the thread has been busy, Node runs timers
// before it reads the responses that have arrived, so this one lets it read them first.
import { clearTimeout, setImmediate, setTimeout } from "../base/time/realTimers.ts";

/**
 * The timer does not keep the process alive.
 * @returns a function that stops it.
 */
export function startIoTimer(run: () => void, delayMs: number): () => void {
  let isStopped = false;
  const runUnlessStopped = (): void => {
    if (!isStopped) run();
  };
  const timer = setTimeout(() => setImmediate(runUnlessStopped), delayMs).unref();

  return () => {
    isStopped = true;
    clearTimeout(timer);
  };
}
