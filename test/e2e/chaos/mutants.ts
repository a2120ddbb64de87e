// Deliberate defects that chaos rounds must detect, including one that needs a pause and one that
// needs a partition. They are applied to a copy of the build, whose lines match the source.
import { cp, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Violation } from "../../../src/simulator/checkers/violation.ts";
import { allMutants } from "../../simulator/mutants/all.ts";
import type { Mutant } from "../../simulator/mutants/mutant.ts";
import { projectRoot } from "../../support/paths.ts";
import { ownBuild } from "./clusterHandle.ts";
import { runRounds } from "./run.ts";
import type { Kind } from "./schedule.ts";

/** A bug that survives so many rounds is not found. */
export const mutantRoundsMax = 60;

const pauses: readonly Kind[] = ["pauseOne", "pauseLeader", "pauseAll"];
const cuts: readonly Kind[] = ["isolate", "isolateLeader", "mute", "deafen", "healLinks"];

export interface ChaosMutant extends Mutant {
  /** The fault kinds to inject; all of them by default. */
  readonly faultKinds?: readonly Kind[];
  /** What would find nothing if this was not found. */
  readonly faultUnderTest: string;
}

export const chaosMutants: readonly ChaosMutant[] = [
  {
    ...known("linearizable reads skip the quorum round"),
    faultKinds: cuts,
    faultUnderTest: "cuts",
  },
  {
    ...known("a batch that is proposed twice is applied twice"),
    find: "if (last !== undefined && !isNewer(origin, last))",
    replace: "if (last !== undefined && isNewer(last, last))",
    faultKinds: pauses,
    faultUnderTest: "pauses",
  },
  { ...known("a watcher that falls behind skips a revision"), faultUnderTest: "slow watchers" },
  {
    ...known("a new leader counts leases from zero"),
    faultKinds: ["killLeader"],
    faultUnderTest: "leases",
  },
  {
    ...known("a membership change takes effect only when it is committed"),
    faultUnderTest: "changes of membership",
  },
];

function known(name: string): Mutant {
  const mutant = allMutants.find((each) => each.name === name);
  if (mutant === undefined) throw new RangeError(`there is no mutant "${name}"`);
  return mutant;
}

export interface MutantDetection {
  /** Undefined: not found. */
  readonly round: number | undefined;
  readonly what: string;
  readonly seconds: number;
}

/** The place in the built file, exactly once. @throws {RangeError} when the mutant is stale. */
export async function builtMutant(mutant: Mutant): Promise<{ file: string; text: string }> {
  const { name } = mutant;
  const file = mutant.file.replace(/\.ts$/, ".js");
  const source = await readFile(join(ownBuild, file), "utf8");
  const parts = source.split(mutant.find.trim());
  if (parts.length !== 2) {
    throw new RangeError(`"${name}" is at ${parts.length - 1} places of the built ${file}`);
  }
  return { file, text: parts.join(mutant.replace.trim()) };
}

/** Runs rounds against one mutant until a checker detects it. */
export async function detectMutant(mutant: ChaosMutant): Promise<MutantDetection> {
  const startMs = performance.now();
  const root = tempDir();
  const build = join(root, ".build");
  try {
    const { file, text } = await builtMutant(mutant);
    // Without the bundle threads run the files themselves, the changed one among them.
    const filter = (path: string): boolean => path !== join(ownBuild, "bundle");
    await cp(ownBuild, build, { recursive: true, filter });
    for (const name of ["node_modules", "package.json", "src"]) {
      await symlink(join(projectRoot, name), join(root, name));
    }
    await writeFile(join(build, file), text);
    const { failed, rounds } = await runRounds({
      from: 1,
      rounds: mutantRoundsMax,
      msMax: Number.POSITIVE_INFINITY,
      build,
      onRound: () => {},
      faultKinds: mutant.faultKinds,
    });
    const failure = failed?.failure;
    const who = failure instanceof Violation ? failure.checker : "round";
    const what = failure === undefined ? "" : `${who}: ${failure.message.split("\n")[0]}`;
    return { round: failed && rounds, what, seconds: (performance.now() - startMs) / 1000 };
  } finally {
    await rm(root, { recursive: true });
  }
}
