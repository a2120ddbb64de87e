// Ends a test process in which no test has started or finished for too long, and names the running
// tests.

import { writeSync } from "node:fs";
import { afterEach, beforeEach } from "node:test";
import { scaled } from "../scale.ts";

/** Begins the report, which the test command repeats in its summary. */
export const hangPrefix = "No progress in ";
/** Replaces both limits, in seconds. */
export const timeoutVariable = "QUORLET_TEST_TIMEOUT";

/** Longer than the deadlines of turns.ts, whose errors say more. */
const ordinarySec = 120;
const slowSec = 300;

// Tests may mock the timers.
const { setTimeout, clearTimeout } = globalThis;
const running = new Set<{ readonly name: string }>();
let file = "";
let timer: NodeJS.Timeout | undefined;

/** Call it before each file that the process runs. */
export function detectHangsOf(path: string): void {
  if (file === "") {
    beforeEach((test) => {
      running.add(test);
      noteProgress();
    });
    afterEach((test) => {
      running.delete(test);
      noteProgress();
    });
  }
  file = path;
  running.clear();
  noteProgress();
}

/** For long work that has a deadline of its own. */
export async function withoutHangDetection<T>(work: Promise<T>): Promise<T> {
  const refresh = setInterval(() => timer?.refresh(), 1_000);
  return await work.finally(() => clearInterval(refresh));
}

function noteProgress(): void {
  const usualSec = scaled(file.includes(".slow.") ? slowSec : ordinarySec);
  const limitSec = Number(process.env[timeoutVariable] ?? usualSec);
  clearTimeout(timer);
  timer = setTimeout(giveUp, 1_000 * limitSec, limitSec).unref();
}

function giveUp(limitSec: number): void {
  const names = Array.from(running, ({ name }) => `"${name}"`).join(", ");
  const cause = names ? `still running: ${names}` : "its setup or cleanup has not finished";
  const handles = process.getActiveResourcesInfo().join(", ");
  writeSync(2, `${hangPrefix}${file} for ${limitSec} s; ${cause}; open handles: ${handles}\n`);
  process.exit(1);
}
