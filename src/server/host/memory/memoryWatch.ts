// Follows a memory limit that changes while the member runs, and logs clients that wait for memory.
import { RateLimitedLog } from "../../../base/rateLimitedLog.ts";
import { systemClock } from "../../../base/system.ts";
import type { HostResources } from "../resources.ts";
import { computeMemoryBudget, logMemoryBudget, type MemorySystem } from "./memoryLimit.ts";

const checkEveryMs = 5_000;

type Host = Pick<HostResources, "memory" | "clientMemory" | "connectionsMax" | "log">;

/** @returns a function that stops the checks. */
export function watchMemory(host: Host, system?: MemorySystem): () => void {
  // This thread must read the limit before clients can use up the file descriptors.
  followLimit(host, system);

  const warnings = new RateLimitedLog(host.log, systemClock);
  const timer = setInterval(() => {
    followLimit(host, system);

    const { responses, limits } = host.clientMemory;
    // Within this time, the member ends the calls of clients that read nothing.
    if (responses.longestWaitMs <= limits.contendedStallMsMax) return;
    warnings.warn("responses", "large responses wait until slow clients have read theirs", {
      took: `${Math.round(responses.longestWaitMs)}ms`,
      used: responses.budget.used,
      limit: responses.budget.usedMax,
    });
  }, checkEveryMs).unref();
  return () => clearInterval(timer);
}

function followLimit(host: Host, system: MemorySystem | undefined): void {
  const { memory, log } = host;
  const { bytes: previous, source, members, heapBytes } = memory.budget;
  if (source === "setting") return;

  const budget = { ...computeMemoryBudget(members, 0, system), heapBytes };
  if (budget.bytes === previous) return;

  memory.setBudget(budget);
  log.info("the memory limit has changed", { previous, bytes: budget.bytes });
  logMemoryBudget(log, budget, host.connectionsMax);
}
