// A range as the KV service reads it: what is not done at once goes on in later turns, while others write.

import { EtcdError } from "../base/errors.ts";
import type { MemberService, ReadCompletion } from "../member/service.ts";
import type { RangeRequest } from "../protocol/proto/kv.ts";
import { Reader } from "../protocol/proto/reader.ts";
import type { LongRange } from "../state/apply/longRange.ts";
import type { LongRangeOutcome, RangeOutcome } from "../state/apply/outcome.ts";

export interface ReadSink {
  /** What was read, or why it cannot be. */
  onResult(result: RangeOutcome | EtcdError): void;
  onRefused(error: EtcdError): void;
}

export class StepwiseRead implements ReadCompletion {
  readonly #service: MemberService;
  readonly #request: RangeRequest;
  readonly #sink: ReadSink;
  #long: LongRange | undefined;
  hasMore = false;

  constructor(service: MemberService, request: RangeRequest, sink: ReadSink) {
    this.#service = service;
    this.#request = request;
    this.#sink = sink;
  }

  onReady(): void {
    const result = this.#step();
    this.hasMore = result === undefined;
    if (result === undefined) return;
    this.#long?.end();
    this.#sink.onResult(result);
  }

  onRefused(error: EtcdError): void {
    this.#long?.end();
    this.#sink.onRefused(error);
  }

  #step(): RangeOutcome | EtcdError | undefined {
    const { state } = this.#service;
    try {
      if (this.#long !== undefined) {
        const whole = state.step(this.#long);
        return whole && asOne(whole);
      }
      const begun = state.beginRange(this.#request, Number.POSITIVE_INFINITY);
      if ("kind" in begun) return begun;
      this.#long = begun;
      return undefined;
    } catch (error) {
      if (error instanceof EtcdError) return error;
      throw error;
    }
  }
}

function asOne({ revision, parts, more, count }: LongRangeOutcome): RangeOutcome {
  const rows: Uint8Array[] = [];
  for (const part of parts) {
    const reader = new Reader(part);
    while (reader.tag() !== 0) rows.push(reader.bytes());
  }
  return { kind: "range", revision, rows, more, count };
}
