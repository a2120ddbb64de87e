// Runs `apply` and `pipeline` for each side of a comparison: this build, another one, and each value of a list.

import { type Program, quorlet } from "../harness/programs.ts";
import type { ApplyOptions, PipelineOptions, Variant } from "../options.ts";
import type { OnResult } from "../result.ts";
import { alternating } from "../session.ts";
import { labelOf } from "../sides.ts";
import { programOf } from "../targets/openTarget.ts";
import { readOnlyTypes } from "../workloads/workload.ts";
import { applyInThread } from "./applyPool.ts";
import { type Flags, resultsOfProcess } from "./otherProcess.ts";
import { pipelineRow, runPipeline } from "./pipeline.ts";

/** Only Quorlet has these commands. */
export const isBuild = (peer: string): boolean => /^(commit|build)(=|$)/.test(peer);

export async function applyCommand(options: ApplyOptions, onResult: OnResult): Promise<void> {
  const { workload, store, batch, wanted, newKeys, peer } = options;
  if (workload?.operations.every(({ type }) => readOnlyTypes.includes(type)))
    throw new Error(`--workload must have an operation that writes; ${workload.name} only reads`);
  if (store === "none" && workload?.keys.some(({ watchers, prevKv }) => watchers > 0 && prevKv))
    throw new Error(`--store none cannot be used with ${workload.name}: its watchers need prevKv`);
  if (peer === undefined) {
    for (let round = 0; round < options.rounds; round++)
      onResult(await applyInThread(options, round));
    return;
  }
  const flags = { store, batch, wanted, newKeys, workload: options.workloadSource };
  await compare("apply", options, flags, onResult);
}

export async function pipelineCommand(options: PipelineOptions, onResult: OnResult): Promise<void> {
  const { clients, members, transport, memory, warmup, warmupTime, peer, variants } = options;
  if (peer === undefined && variants === undefined) return await runPipeline(options, onResult);
  const flags = {
    clients,
    members,
    transport,
    memory,
    ...(warmupTime === undefined && { warmup }),
  };
  await compare("pipeline", options, flags, (result) =>
    // The sides of a list share a row.
    onResult(variants ? { ...result, row: pipelineRow({ clients, memory }) } : result),
  );
}

/** Every run has its own process, so that the sides start equally. */
async function compare(
  command: "apply" | "pipeline",
  options: ApplyOptions | PipelineOptions,
  ownFlags: Flags,
  onResult: OnResult,
): Promise<void> {
  const { total, duration, warmupTime, keySize, valSize, keySpace, seed, dataDir, explain } =
    options;
  const flags = {
    ...{ keySize, valSize, keySpace, seed, dataDir, explain },
    ...(duration === undefined ? { total } : { duration: `${duration}ms` }),
    ...(warmupTime !== undefined && { warmupTime: `${warmupTime}ms` }),
    ...ownFlags,
  };
  const programs = [{ ...quorlet, name: options.label ?? quorlet.name }, ...peersOf(options.peer)];
  const variants: readonly (Variant | undefined)[] =
    "variants" in options && options.variants ? options.variants : [undefined];
  const sides = variants.flatMap((variant) => programs.map((program) => ({ program, variant })));
  for (const [round, { program, variant }] of alternating(sides, options.rounds))
    for (const result of await resultsOfProcess(program, command, { ...flags, ...variant }))
      onResult({ ...result, round, ...labelOf(program.name, variant) });
}

function peersOf(peer: string | undefined): readonly Program[] {
  if (peer === undefined) return [];
  const program = isBuild(peer) ? programOf(peer) : undefined;
  if (program !== undefined) return [program];
  throw new Error(`--peer must be commit[=REVISION] or build=DIR; received "${peer}"`);
}
