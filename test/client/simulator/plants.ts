// Deliberate losses of the client. They need not violate a property, but a comparison must report them.
import type { Mutant } from "../../simulator/mutants/mutant.ts";

const connection = "src/client/connection";
const trap = "own";

export const plants: readonly Mutant[] = [
  {
    name: "the search starts after 2 s instead of 0.5",
    trap,
    file: `${connection}/leaderSearch.ts`,
    find: "graceMs = 500;",
    replace: "graceMs = 2_000;",
  },
  {
    name: "the writes of a dead connection fail after 8 s instead of 3.2",
    trap,
    file: `${connection}/memberPool.ts`,
    find: "replacedWriteChecksMax = 8;",
    replace: "replacedWriteChecksMax = 20;",
  },
  {
    name: "reads are not repeated after a lost connection",
    trap,
    file: `${connection}/dispatcher.ts`,
    find: "else if (this.#mayRepeat(call))",
    replace: "else if (false)",
  },
  {
    name: "a caller's timeout never moves the client",
    trap,
    file: `${connection}/dispatcher.ts`,
    find: "for (const connection of stalled)",
    replace: "for (const connection of [])",
  },
  {
    name: "rounds of fences pause for 2 s behind a proxy that blocks them",
    trap,
    file: `${connection}/writeOrder.ts`,
    find: "const pauseMs = ",
    replace: "const pauseMs = isBlocked ? 2_000 : ",
  },
];
