// Stops a program together with the processes that it has started. A shell that receives SIGTERM
// exits and leaves its current command running. A process group would reach both, but Node.js
// creates one only in a new session, which loses the terminal.

import { readdirSync, readFileSync } from "node:fs";
import { attempt } from "../base/attempt.ts";

/** Sends SIGTERM, to parents first. Without Linux's /proc, only the process itself receives it. */
export function terminateTree(rootPid: number): void {
  const processes = listProcesses();
  const tree = new Set([rootPid]);
  for (const ancestor of tree) {
    for (const { pid, parentPid } of processes) {
      if (parentPid === ancestor) tree.add(pid);
    }
  }

  // A process may have exited, or belong to another user.
  for (const pid of tree) attempt(() => process.kill(pid, "SIGTERM"));
}

function listProcesses(): { readonly pid: number; readonly parentPid: number }[] {
  const names = attempt(() => readdirSync("/proc")) ?? [];
  return names
    .filter((name) => /^\d+$/.test(name))
    .map((name) => {
      const status = attempt(() => readFileSync(`/proc/${name}/status`, "latin1")) ?? "";
      return { pid: Number(name), parentPid: Number(/^PPid:\s*(\d+)/m.exec(status)?.[1]) };
    });
}
