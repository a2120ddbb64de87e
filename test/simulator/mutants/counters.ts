// Defects in increments. Ordinary seeds must find them, so none has a focus.
import type { Mutant } from "./mutant.ts";

const trap = "own";
const file = "src/state/apply/increment.ts";

export const counterMutants: readonly Mutant[] = [
  {
    name: "an increment ignores the present value",
    trap,
    file,
    find: `const value = before.value + by;`,
    replace: `const value = by;`,
  },
  {
    name: "an increment is refused when it reaches its max",
    trap,
    file,
    find: `value > max`,
    replace: `value >= max`,
  },
  {
    name: "an increment compares the old value with its max",
    trap,
    file,
    find: `value > max`,
    replace: `before.value > max`,
  },
  {
    name: "an increment grants a lease for a key that exists",
    trap,
    file,
    find: `before === missingCounter && ttlSec > 0`,
    replace: `ttlSec > 0`,
  },
  {
    name: "an increment detaches its key from the lease",
    trap,
    file,
    find: `granted?.id ?? before.lease`,
    replace: `granted?.id ?? noLease`,
  },
  {
    name: "an increment creates its key without the TTL",
    trap,
    file,
    find: `before === missingCounter && ttlSec > 0`,
    replace: `false`,
  },
  {
    name: "an increment is proposed below its feature level",
    trap,
    file: "src/api/kv/counter.ts",
    find: `this.member.hasFeature(features.increment)`,
    replace: `true`,
  },
  {
    name: "an increment is proposed twice",
    trap,
    file: "src/api/kv/counter.ts",
    find: `    this.member.propose(CommandKind.increment, body, {`,
    replace: `    this.member.propose(CommandKind.increment, body, { onOutcome() {}, onRejected() {} });
    this.member.propose(CommandKind.increment, body, {`,
  },
];
