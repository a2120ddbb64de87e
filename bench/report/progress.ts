// A live status line, shown only on a terminal.
import { interrupted } from "../interrupt.ts";

const everyMs = 500;
const clearLine = "\r\x1b[K";

/** @param completed returns the number of operations so far. */
export function showProgress(activity: string, completed?: () => number): Disposable {
  const { stderr } = process;
  if (!stderr.isTTY) return { [Symbol.dispose]: () => {} };
  const startedMs = performance.now();
  let before = 0;
  const timer = setInterval(() => {
    const count = completed?.() ?? 0;
    const rate = completed ? `${`${((count - before) * 1000) / everyMs}`.padStart(7)}/s` : "";
    before = count;
    const line = `${Math.round((performance.now() - startedMs) / 1000)} s ${rate}  ${activity}`;
    stderr.write(clearLine + line.slice(0, (stderr.columns || 80) - 1));
  }, everyMs);
  const stop = (): void => {
    clearInterval(timer);
    interrupted.removeEventListener("abort", stop);
    stderr.write(clearLine);
  };
  interrupted.addEventListener("abort", stop);
  return { [Symbol.dispose]: stop };
}
