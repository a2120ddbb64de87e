// Ends the member threads before their process exits. Node would terminate them at any point, which
// crashes the process if one of them is in native code, such as a batch of its store.
import { runInThisContext } from "node:vm";
import type { ThreadGate } from "../base/threadGate.ts";
import { realTime } from "../client/platform.ts";

/** A thread that has not ended after this time is left to Node, unless it holds its gate. */
const responseMsMax = 3_000;
/** The process exits after this time even if a disk does not respond. */
const exitMsMax = 30_000;
const retryMs = 10;

export interface RunningThread {
  readonly gate: ThreadGate;
  /** Asks the thread to end itself, without waiting for it. */
  requestEnd(): void;
}

const threads = new Set<RunningThread>();

/** @returns a function to call when the thread has ended. */
export function endBeforeExit(thread: RunningThread): () => void {
  // In Jest's sandbox, `process` is a copy that emits no events.
  const realProcess: NodeJS.Process = runInThisContext("process");
  if (threads.size === 0) realProcess.on("exit", endThreads);
  threads.add(thread);

  return () => {
    threads.delete(thread);
    if (threads.size === 0) realProcess.off("exit", endThreads);
  };
}

/** Blocks until the threads have ended, since the event loop no longer runs. */
function endThreads(): void {
  const startMs = realTime.nowMs();
  for (const thread of threads) thread.requestEnd();

  for (const { gate } of threads) {
    while (!gate.waitForEnd(retryMs)) {
      const elapsedMs = realTime.nowMs() - startMs;
      if ((elapsedMs > responseMsMax && gate.close()) || elapsedMs > exitMsMax) break;
    }
  }
}
