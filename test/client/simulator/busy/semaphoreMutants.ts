// Deliberate defects of semaphores.
import type { Mutant } from "../../../simulator/mutants/mutant.ts";

const trap = "own";

export const semaphoreMutants: readonly Mutant[] = [
  {
    name: "busy: queues: a semaphore admits one holder too many",
    trap,
    file: "src/client/concurrency/semaphore.ts",
    find: "ahead.length < this.#limit) return place",
    replace: "ahead.length <= this.#limit) return place",
  },
  {
    name: "busy: queues: an admission does not wake the next waiter",
    trap,
    file: "src/client/concurrency/semaphore.ts",
    find: "if (!place.hasMore) {",
    replace: "if (true) {",
  },
  {
    name: "busy: queues: a semaphore accepts another limit",
    trap,
    file: "src/client/concurrency/semaphore.ts",
    find: "if (other === undefined) return result;",
    replace: "return result;",
  },
];
