// Stops a program together with the processes that it has started. A shell that receives a signal
// exits and leaves its current command running. A process group would reach both, but Node.js
// creates one only in a new session, which loses the terminal.

import { attempt } from "../../base/attempt.ts";
import { type ListedProcess, listProcesses } from "./processList.ts";

/** Limits the wait for processes to be suspended. */
const waitMsMax = 2_000;

/** Sends SIGTERM, to parents first. Without /proc and ps, only the roots receive it. */
export function terminateTrees(rootPids: readonly number[], list = listProcesses): void {
  const tree = suspendTrees(rootPids, list);
  for (const pid of tree) sendSignal(pid, "SIGTERM");
  // Children continue first, or a shell would take its suspended job for finished.
  for (const pid of tree.toReversed()) sendSignal(pid, "SIGCONT");
}

/**
 * Suspends one generation after another. A suspended process starts no further child, and does not
 * notice that its children are suspended.
 * @returns the processes, parents first.
 */
function suspendTrees(
  rootPids: readonly number[],
  list: () => readonly ListedProcess[],
): readonly number[] {
  const deadlineMs = performance.now() + waitMsMax;
  const tree = new Set<number>();

  for (let generation = rootPids; generation.length > 0;) {
    for (const pid of generation) tree.add(pid);
    const signalled = new Set(generation.filter((pid) => sendSignal(pid, "SIGSTOP")));

    // The signal takes effect only when the process next runs, and it may complete a fork first.
    let isPending = signalled.size > 0;
    while (isPending && performance.now() < deadlineMs) {
      isPending = list().some(({ pid, isRunning }) => isRunning && signalled.has(pid));
    }

    const parents = new Set(generation);
    generation = list()
      .filter(({ pid, parentPid }) => parents.has(parentPid) && !tree.has(pid))
      .map(({ pid }) => pid);
  }
  return [...tree];
}

/** @returns false if the process has exited or belongs to another user, or if the signal is unknown. */
export const sendSignal = (pid: number, signal: NodeJS.Signals): boolean =>
  attempt(() => process.kill(pid, signal)) === true;
