// Reads as the KV service does: what is not done at once continues in later turns, while others write.

import { assert, unreachable } from "../base/assert.ts";
import { Revision } from "../base/brand.ts";
import { equalBytes, joinBytes } from "../base/bytes.ts";
import { EtcdError } from "../base/errors.ts";
import type { Task } from "../base/task.ts";
import type { ClientCall } from "../member/requester.ts";
import type { MemberService, ReadCompletion } from "../member/service.ts";
import { Reader } from "../protocol/proto/reader.ts";
import {
  closeDeferred,
  type DeferredRows,
  firstDeferredOf,
  type LongRangeOutcome,
  type Outcome,
  type RangeOutcome,
} from "../state/apply/outcome.ts";
import type { ReadTask } from "../state/apply/readTask.ts";
import { StreamedRange } from "../state/apply/streamedRange.ts";
import type { StreamedRows } from "../state/apply/streamedRows.ts";
import type { Coverage } from "./coverage.ts";
import type { Operation } from "./operation.ts";
import { checkCompare, guardedRead } from "./rangeGuard.ts";
import { rangeRequestOf } from "./requests.ts";
import type { Sites } from "./sites.ts";

interface ReadSink<T> {
  /** Receives the result of the task, or its error. */
  onResult(result: T | EtcdError): void;
  onRejected(error: EtcdError): void;
}

export class StepwiseRead<T> implements ReadCompletion {
  readonly #task: Task<T | undefined>;
  readonly #coverage: Coverage;
  readonly #sink: ReadSink<T>;
  hasMore = false;
  isScan = false;
  call?: ClientCall;
  keysToVisit?: number;

  constructor(task: Task<T>, coverage: Coverage, sink: ReadSink<T>) {
    this.#task = task;
    this.#coverage = coverage;
    this.#sink = sink;
  }

  onReady(): void {
    const result = this.#step();
    this.#coverage.open.read += Number(result === undefined) - Number(this.hasMore);
    this.hasMore = result === undefined;
    if (result !== undefined) this.#sink.onResult(result);
  }

  onRejected(error: EtcdError): void {
    this.#task.return(undefined);
    this.#sink.onRejected(error);
  }

  #step(): T | EtcdError | undefined {
    try {
      const step = this.#task.next();
      return step.done ? step.value : undefined;
    } catch (error) {
      if (error instanceof EtcdError) return error;
      throw error;
    }
  }
}

/** Three ways to read the same range. */
export const readForms = {
  *range(service: MemberService, op: Operation, sites: Sites): Task<RangeOutcome> {
    if (service.state.wantRows?.({ ranges: () => [rangeRequestOf(op.action)] })) yield;
    const started = service.state.beginRange(rangeRequestOf(op.action), Number.POSITIVE_INFINITY);
    return "kind" in started
      ? started
      : yield* decoded(service, yield* finish(service, started), sites);
  },

  *txn(service: MemberService, op: Operation, sites: Sites): Task<RangeOutcome> {
    const request = rangeRequestOf(op.action);
    const started = service.state.beginTxn(guardedRead(op, request), Number.POSITIVE_INFINITY);
    const { results, succeeded } = "kind" in started ? started : yield* finish(service, started);
    const range =
      results[0]?.kind === "longRange" ? yield* decoded(service, results[0], sites) : results[0];
    if (range?.kind !== "range") return unreachable("the transaction reads a range");
    if (request.revision === 0) checkCompare(op, range.rows, succeeded);
    return range;
  },

  *stream(service: MemberService, op: Operation): Task<RangeOutcome> {
    const range = new StreamedRange(rangeRequestOf(op.action));
    for (const rows: Uint8Array[] = []; ; yield) {
      const { rows: part, end } = service.state.step(range);
      rows.push(...part);
      if (end)
        return {
          kind: "range",
          revision: Revision(end.revision),
          rows,
          more: end.more,
          count: end.count,
        };
    }
  },
};

/** Reads the rows that a write has left for later. */
export function* readRest<T extends Outcome>(outcome: T): Task<T> {
  try {
    for (let op = firstDeferredOf(outcome); op !== undefined; op = firstDeferredOf(outcome)) {
      op.deferred?.read(2, 1_000);
      if (op.deferred?.isRead) yield* compareSecondReading(op.deferred);
      yield;
    }
    return outcome;
  } finally {
    closeDeferred(outcome);
  }
}

/** A long response to a write is read a second time while its client receives it. */
function* compareSecondReading({ source, rows }: DeferredRows): Task {
  if (source === undefined) return;
  const release = source.hold();
  try {
    const again: Uint8Array[] = [];
    const steps = source.open();
    while (steps.step({ keys: 8, rows: 8, bytes: 4_000 }, again)) {
      yield;
      if (source.isLost()) return;
    }
    assert(equalBytes(joinBytes(again), joinBytes(rows)), "a write has the same rows twice");
  } finally {
    release();
  }
}

export function* finish<T>(service: MemberService, read: ReadTask<T>): Task<T> {
  try {
    for (;;) {
      yield;
      const result = service.state.step(read);
      if (result !== undefined) return result;
    }
  } finally {
    read.end();
  }
}

/** Reads rows that were only measured a second time. */
function* readAgain(service: MemberService, later: StreamedRows): Task<readonly Uint8Array[]> {
  const release = later.source.hold();
  try {
    const parts: Uint8Array[] = [];
    while (!later.isRead) {
      yield;
      parts.push(service.state.step(later));
    }
    return parts;
  } finally {
    release();
  }
}

function* decoded(
  service: MemberService,
  outcome: LongRangeOutcome,
  sites: Sites,
): Task<RangeOutcome> {
  const { revision, later, more, count } = outcome;
  if (later !== undefined) sites.count("read.twice");
  const parts = later === undefined ? outcome.parts : yield* readAgain(service, later);
  const rows: Uint8Array[] = [];
  for (const part of parts) {
    const reader = new Reader(part);
    while (reader.tag() !== 0) rows.push(reader.bytes());
  }
  return { kind: "range", revision, rows, more, count };
}
