// Deliberate defects of semaphores.
import type { Mutant } from "../../../simulator/mutants/mutant.ts";

const trap = "own";

export const semaphoreMutants: readonly Mutant[] = [
  {
    name: "semaphore: it admits one holder too many",
    trap,
    file: "src/client/concurrency/semaphore.ts",
    find: "ahead.length < this.#limit) return place",
    replace: "ahead.length <= this.#limit) return place",
  },
  {
    name: "semaphore: an admission does not wake the waiter behind the front",
    trap,
    file: "src/client/concurrency/semaphore.ts",
    find: "if (!place.hasMore) {",
    replace: "if (true) {",
  },
  {
    name: "semaphore: it accepts another limit",
    trap,
    file: "src/client/concurrency/semaphore.ts",
    find: "this.#checkLimit(calls);",
    replace: "",
  },
  {
    name: "semaphore: free places are filled one after the other",
    trap,
    file: "src/client/concurrency/semaphore.ts",
    find: "Math.min(limit, frontCountMax)",
    replace: "1",
  },
  {
    name: "semaphore: all calls of a client enter the queue at once",
    trap,
    file: "src/client/concurrency/semaphore.ts",
    find: "Math.max(this.#limit, enteredCountMin)",
    replace: "Number.POSITIVE_INFINITY",
  },
  {
    name: "semaphore: the holders of a nested name count",
    trap,
    file: "src/client/concurrency/semaphore.ts",
    find: "countsForSemaphore(this.#name, key)",
    replace: "true",
  },
  {
    name: "semaphore: the keys of a nested name hide those of earlier calls",
    trap,
    file: "src/client/concurrency/semaphore.ts",
    find: "calls.length >= wantedCount || !more",
    replace: "true",
  },
];
