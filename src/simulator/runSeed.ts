// One seed from beginning to end: faults and load, then healing, then the last checks.

import { isError } from "../base/builtins.ts";
import { Prng } from "../base/prng.ts";
import { checkAvailability } from "./checkers/availability.ts";
import { checkLightLoad } from "./checkers/lightLoad.ts";
import { checkLoneClient } from "./checkers/loneClient.ts";
import { checkProgress } from "./checkers/progress.ts";
import { checkRegisters } from "./checkers/registerCalls.ts";
import { checkFullDisks } from "./checkers/space.ts";
import { Violation } from "./checkers/violation.ts";
import { checkVoids } from "./checkers/voids.ts";
import { SimCluster } from "./cluster.ts";
import type { Doubles } from "./doubles.ts";
import { describeConfig, drawConfig, type SeedConfig } from "./seedConfig.ts";
import type { TraceSink } from "./trace.ts";

const lightLoadOneIn = 5;

export interface SeedOptions {
  readonly doubles?: Doubles;
  /** Changes what the seed drew. */
  readonly config?: (drawn: SeedConfig) => SeedConfig;
  readonly traceSink?: TraceSink | undefined;
  /** A hook that runs before the cluster starts. */
  readonly onCluster?: (cluster: SimCluster) => void;
  /** Further checks, which run last. What they throw is the seed's violation. */
  readonly checkMore?: (cluster: SimCluster) => void;
}

/** The result has only plain values, so that it can be sent to another thread. */
export interface SeedResult {
  readonly seed: number;
  readonly config: readonly string[];
  readonly violation: Failure | undefined;
  readonly steps: number;
  readonly simulatedUs: number;
  readonly operations: number;
  readonly completed: number;
  readonly entries: number;
  readonly faults: ReadonlyMap<string, number>;
}

export interface Failure {
  readonly checker: string;
  readonly message: string;
  readonly stack: string;
  readonly atUs: number;
}

export function runSeed(seed: number, options: SeedOptions = {}): SeedResult {
  const random = new Prng(seed);
  const drawn = drawConfig(random);
  const config = options.config?.(drawn) ?? drawn;
  const { doubles = {}, traceSink } = options;
  const cluster = new SimCluster({ random, config, doubles, traceSink });
  options.onCluster?.(cluster);

  const violation = catchFailure(cluster, () => {
    cluster.begin();
    cluster.run(config.faultsUs);
    cluster.heal();

    checkProgress(cluster);
    checkAvailability(cluster, random);
    if (config.features.orderedClients > 0) checkVoids(cluster, random);
    if (config.features.smallWriteWindow === 3) checkLoneClient(cluster, random);
    else if (random.oneIn(lightLoadOneIn)) checkLightLoad(cluster, random);
    if (config.features.diskKib > 0) checkFullDisks(cluster, random);

    cluster.checkers.finish();
    const { operations, keys } = cluster.workload;
    checkRegisters(operations, keys, (op) => cluster.checkers.writes.revisionOf(op));

    options.checkMore?.(cluster);
  });

  const { operations } = cluster.workload;
  return {
    seed,
    config: describeConfig(config),
    violation,
    steps: cluster.queue.steps,
    simulatedUs: cluster.queue.nowUs,
    operations: operations.length,
    completed: operations.filter(({ state }) => state === "done").length,
    entries: cluster.checkers.committedCount,
    faults: cluster.sites.counts,
  };
}

function catchFailure(cluster: SimCluster, run: () => void): Failure | undefined {
  try {
    run();
    return undefined;
  } catch (error) {
    if (!isError(error)) throw error;
    const cause = isError(error.cause) ? error.cause : error;
    return {
      checker: error instanceof Violation ? error.checker : "simulator",
      message: error.message,
      stack: cause.stack ?? "",
      atUs: cluster.queue.nowUs,
    };
  }
}
