// Shows on standard error what a command is doing, and how long it will still take.
import { estimateRemainingMs, roughText } from "../../src/base/time/remainingTime.ts";
import { interrupted } from "../interrupt.ts";
import { wrap } from "./table.ts";

/** A terminal has a live line. Other output gets a new line, and only during a long activity. */
const intervalMs = { terminal: 500, other: 15_000 };
const clearLine = "\r\x1b[K";
/** The plan's weight against the measured pace, so that one short step cannot skew an estimate. */
const planWeightMs = 20_000;

/** What precedes the activity in the terminal's live line, of which the process has only one. */
const liveLine = { step: "" };

export interface Step {
  readonly title: string;
  /** The expected duration on an idle machine. */
  readonly plannedMs: number;
  run(): Promise<void>;
}

/** Runs the steps that measure the points of lists, after announcing their number and time. */
export async function runPoints(count: number, steps: readonly Step[]): Promise<void> {
  const totalMs = steps.reduce((sum, { plannedMs }) => sum + plannedMs, 0);
  if (count > 1) console.error(`Measuring ${count} points, in about ${roughText(totalMs)}.`);

  if (steps.length > 1) await runSteps(steps);
  else await steps[0]?.run();
}

/** Announces each step with the remaining time of all, corrected by the pace so far. */
export async function runSteps(
  steps: readonly Step[],
  nowMs = (): number => performance.now(),
): Promise<void> {
  const startMs = nowMs();
  const totalMs = steps.reduce((sum, { plannedMs }) => sum + plannedMs, 0);
  let doneMs = 0;

  for (const [at, { title, plannedMs, run }] of steps.entries()) {
    interrupted.throwIfAborted();
    const pace = (nowMs() - startMs + planWeightMs) / (doneMs + planWeightMs);
    const left = roughText(pace * (totalMs - doneMs));
    const step = `Step ${at + 1} of ${steps.length}, about ${left} left`;
    if (!process.stderr.isTTY) console.error(wrap(`${step}: ${title}`).join("\n"));
    else liveLine.step = step;

    await run();
    liveLine.step = "";
    doneMs += plannedMs;
  }
}

interface Load {
  /** The number of operations so far. */
  completed(): number;
  /** One of these limits may be infinite. */
  readonly total: number;
  readonly durationMs: number;
}

export function showProgress(activity: string, load?: Load): Disposable {
  const { stderr } = process;
  const everyMs = stderr.isTTY ? intervalMs.terminal : intervalMs.other;
  const startedMs = performance.now();
  let before = 0;

  const timer = setInterval(() => {
    const done = load?.completed() ?? 0;
    const elapsedMs = performance.now() - startedMs;
    const { total = 0, durationMs = Infinity } = load ?? {};
    const leftMs = Math.min(
      durationMs - elapsedMs,
      estimateRemainingMs({ done, total }, elapsedMs) ?? Infinity,
    );
    const left = leftMs > 0 && leftMs < Infinity ? `, ${roughText(leftMs)} left` : "";
    const status = liveLine.step || `${Math.round(elapsedMs / 1000)} s${left}`;

    const perSec = Math.round(((done - before) * 1000) / everyMs);
    const rate = load ? `${String(perSec).padStart(7)}/s` : "";
    before = done;

    const line = `${status} ${rate}  ${activity}`;
    const shown = line.slice(0, (stderr.columns || 80) - 1);
    stderr.write(stderr.isTTY ? clearLine + shown : `${shown}\n`);
  }, everyMs);

  const stop = (): void => {
    clearInterval(timer);
    interrupted.removeEventListener("abort", stop);
    if (stderr.isTTY) stderr.write(clearLine);
  };
  interrupted.addEventListener("abort", stop);
  return { [Symbol.dispose]: stop };
}
