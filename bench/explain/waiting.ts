// Divides the sampled time of a thread into CPU time and waiting. V8 samples elapsed time, also
// while the thread is blocked or has no processor. The kernel's totals say how much of it was
// waiting, but not where, so the division between the calls is an estimate within those totals.
import { groupBy } from "../sides.ts";
import type { KernelTimes } from "./threadProfiler.ts";

export interface Frame {
  readonly name: string;
  /** Empty for native code. */
  readonly file: string;
}

export interface SampledStack {
  /** The outermost frame comes first. */
  readonly frames: readonly Frame[];
  readonly elapsedUs: number;
}

export const garbageCollection = "garbage collection";

/** The native functions of these modules do nearly all of their work in the kernel. */
const ioModules = /^node:(internal\/)?(fs|net|dgram|child_process|stream_base_commons)\b/;
/** Any native function may block, but these always do. */
const alwaysBlocking = /^(f(data)?sync|wait|sleep)$/;

/** System time is counted in steps of 10 ms, so in a short run it can exceed the CPU time. */
const systemShareMax = 0.95;

interface Part {
  /** The name of the innermost function. */
  readonly name: string;
  readonly kind: "computation" | "system call" | "native call";
  us: number;
}

/**
 * @returns the CPU time of each stack. Together they have the thread's CPU time, and the system
 *   calls have at most its system time.
 */
export function cpuTimesUs(
  stacks: readonly SampledStack[],
  { cpuMs, systemMs, runQueueMs }: KernelTimes,
): readonly number[] {
  const cpuUs = 1000 * cpuMs;
  const systemUs = 1000 * Math.min(systemShareMax * cpuMs, systemMs);
  const parts = stacks.map(classifyStack);
  const ofKind = (...kinds: Part["kind"][]) => parts.filter(({ kind }) => kinds.includes(kind));
  const calls = ofKind("system call", "native call");
  const blocking = calls.filter(({ name }) => alwaysBlocking.test(name));

  // This is a lower bound, because a thread is also in the run queue after being idle.
  const blockedUs = sumUs(parts) - cpuUs - 1000 * runQueueMs;
  shortenLongest(blocking, Math.max(0, sumUs(blocking) - blockedUs));
  shortenLongest(ofKind("system call"), systemUs);

  // A thread mostly loses its processor in a call that blocks, or that wakes another thread.
  const computation = ofKind("computation");
  scaleTo(computation, Math.min(sumUs(computation), cpuUs - systemUs));
  shortenLongest(calls, cpuUs - sumUs(computation));

  // What remains had no samples, such as the kernel's work in the event loop's wait.
  scaleTo(ofKind("computation", "native call"), cpuUs - sumUs(ofKind("system call")));
  return parts.map(({ us }) => us);
}

function classifyStack({ frames, elapsedUs: us }: SampledStack): Part {
  const { name = "", file = "" } = frames.at(-1) ?? {};
  const innermostFile = frames.findLast((frame) => frame.file !== "")?.file ?? "";
  if (ioModules.test(innermostFile)) return { name, us, kind: "system call" };

  const isNative = file === "" && name !== garbageCollection;
  return { name, us, kind: isNative ? "native call" : "computation" };
}

const sumUs = (parts: readonly Part[]): number => parts.reduce((sum, { us }) => sum + us, 0);

function scaleTo(parts: readonly Part[], totalUs: number): void {
  const factor = Math.max(0, totalUs) / (sumUs(parts) || 1);
  for (const part of parts) part.us *= factor;
}

/** Takes the excess from the functions with the most time, since waiting makes a call long. */
function shortenLongest(parts: readonly Part[], totalUsMax: number): void {
  const functions = groupBy(parts, ({ name }) => name).toSorted((a, b) => sumUs(a) - sumUs(b));
  let leftUs = totalUsMax;
  for (const [i, ofFunction] of functions.entries()) {
    scaleTo(ofFunction, Math.min(sumUs(ofFunction), leftUs / (functions.length - i)));
    leftUs -= sumUs(ofFunction);
  }
}
