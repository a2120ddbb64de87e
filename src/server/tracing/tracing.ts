// Connects tracing to a member.

import type { CallObservers } from "../../api/observers/callObservers.ts";
import type { Log } from "../../base/ports.ts";
import type { Member } from "../../member/member.ts";
import type { TracingSettings } from "../settings.ts";
import { BatchTimes } from "./batchTimes.ts";
import { ExporterThread } from "./exporterThread.ts";
import { Tracer } from "./tracer.ts";

export interface TracingParts {
  readonly member: Member;
  readonly name: string;
  readonly incarnation: number;
  readonly observers: CallObservers;
  readonly log: Log;
}

/** @returns a function that exports the last spans and stops the exporter. */
export function startTracing(
  settings: TracingSettings,
  { member, name, incarnation, observers, log }: TracingParts,
): () => Promise<void> {
  const { url, samplesPerMillion } = settings;
  const { clock } = observers;
  const batches = new BatchTimes(clock, { id: member.id, incarnation });
  batches.timeSaves(member.internals.raftLog);
  member.internals.observe(batches);

  const identity = { instanceId: settings.instanceId || name, memberId: member.id.toString(16) };
  const exporter = new ExporterThread({ ...settings, ...identity }, log);
  observers.trace(new Tracer({ samplesPerMillion, clock, batches, exporter }));

  log.info("distributed tracing enabled", { collector: url, "sampling-rate": samplesPerMillion });
  return () => exporter.close();
}
