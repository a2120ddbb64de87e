// Runs the simulator's sequences of an operator's actions with real processes. Requires Linux, etcd
// and a build.
//   npm run test:operator -- --from 1 --sequences 36
// The seed selects the kind of cluster and the actions, but not the timing.
import { parseArgs } from "node:util";
import { freePorts } from "../../../bench/harness/ports.ts";
import { errorMessage } from "../../../src/base/builtins.ts";
import { Prng } from "../../../src/base/prng.ts";
import { runSequence } from "../../simulator/operator/sequence.ts";
import { ProcessHosts } from "./processHosts.ts";

const kinds = ["init", "flags", "init", "import", "conversion", "grown"] as const;

async function passes(seed: number, trace: (line: string) => void): Promise<boolean> {
  await using hosts = new ProcessHosts(kinds[seed % kinds.length] ?? "init", await freePorts(3));
  const rules = new Set<string>();
  const onChecked = (rule: string): void => void rules.add(rule);
  const steps = runSequence({ hosts, random: new Prng(seed), trace, onChecked });
  try {
    for (let step = steps.next(); !step.done;) step = steps.next(await step.value);
    console.log(`seed ${seed} (${hosts.kind}) passed ${[...rules].join(", ")}`.trim());
    return true;
  } catch (error) {
    console.log(`seed ${seed} (${hosts.kind}) failed: ${errorMessage(error)}\n${hosts.output}`);
    return false;
  }
}

const { values } = parseArgs({
  options: {
    from: { type: "string", default: "1" },
    sequences: { type: "string", default: "36" },
    trace: { type: "boolean", default: false },
  },
});
const from = Number(values.from);
const count = Number(values.sequences);
if (![from, count].every((number) => Number.isSafeInteger(number) && number > 0)) {
  throw new RangeError("--from and --sequences must be positive integers");
}
let failed = 0;
for (let seed = from; seed < from + count; seed++) {
  if (!(await passes(seed, values.trace ? console.log : () => {}))) failed++;
}
console.log(`${count - failed} passed, ${failed} failed`);
process.exitCode = failed > 0 ? 1 : 0;
