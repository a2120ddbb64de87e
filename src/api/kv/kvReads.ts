// Reads of the KV service, from the request to the encoded response.

import { unreachable } from "../../base/assert.ts";
import { totalBytes } from "../../base/bytes.ts";
import type { RequestDetails, StateReader } from "../../member/service.ts";
import { decodeTxnRequest } from "../../protocol/proto/decodeRequests.ts";
import { encodeRangeResponse, encodeTxnResponse } from "../../protocol/proto/encodeResponses.ts";
import type { RangeRequest, TxnRequest } from "../../protocol/proto/kv.ts";
import {
  encodeRangeParts,
  encodeTxnParts,
  sharedRowBytesMin,
  shareRows,
} from "../../protocol/proto/rangeParts.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { rangeText, txnText } from "../../protocol/proto/requestText.ts";
import { comparedRanges } from "../../state/apply/compare.ts";
import type { OpOutcome, RangeOutcome, TxnOutcome } from "../../state/apply/outcome.ts";
import type { UnaryCall } from "../call.ts";
import { type LongRead, type ReadContext, type ReadReply, UnaryRead } from "../reads/unaryRead.ts";

export class RangeRead extends UnaryRead {
  readonly #request: RangeRequest;

  constructor(readContext: ReadContext, call: UnaryCall, request: RangeRequest) {
    super(readContext, call);
    this.#request = request;
  }

  protected override begin(state: StateReader): ReadReply | LongRead {
    const { headers, writer, member } = this.readContext;
    const started = state.beginRange(this.#request, this.call.responseBytesMax);
    if ("kind" in started) return this.#encode(started);

    const step = (): ReadReply | undefined => {
      const result = member.state.step(started);
      if (result === undefined) return undefined;
      const parts = encodeRangeParts(writer, headers.at(result.revision), result);
      return { parts, counts: () => countText(result.rowCount) };
    };

    const { keysToVisit, progress } = started;
    return { step, end: () => started.end(), keysToVisit, progress };
  }

  override ranges(): readonly RangeRequest[] {
    return [this.#request];
  }

  protected override count(isDone: boolean, tookMs: number, readMs: number | undefined): void {
    const { ranges, rangeReads } = this.member.times.requests;
    ranges.observe(tookMs, isDone);
    if (readMs !== undefined) rangeReads.observe(readMs, isDone);
  }

  protected override text(): Pick<RequestDetails, "prefix" | "request"> {
    return { prefix: "read-only range ", request: rangeText(this.#request) };
  }

  #encode(outcome: RangeOutcome): ReadReply {
    const { headers, writer } = this.readContext;
    const { rows, revision } = outcome;
    const header = headers.at(revision);
    const counts = (): string => countText(rows.length);

    const areRowsLarge = totalBytes(rows) > rows.length * sharedRowBytesMin;
    if (!areRowsLarge || this.call.takesSharedParts !== true) {
      return { bytes: encodeRangeResponse(writer, header, outcome), counts };
    }

    const shared = { ...outcome, parts: shareRows(writer, rows) };
    return { parts: encodeRangeParts(writer, header, shared), counts };
  }
}

export class TxnRead extends UnaryRead {
  readonly #message: Uint8Array;

  /** @param message the valid request. The read must own the bytes, since it may have to wait. */
  constructor(readContext: ReadContext, call: UnaryCall, message: Uint8Array) {
    super(readContext, call);
    this.#message = message;
  }

  protected override begin(state: StateReader): ReadReply | LongRead {
    const { member, headers, writer } = this.readContext;
    const started = state.beginTxn(this.#decoded(), this.call.responseBytesMax);
    if ("kind" in started) {
      const bytes = encodeTxnResponse(writer, headers.at(started.revision), started);
      return { bytes, counts: () => countsText(txnCounts(started)) };
    }

    const step = (): ReadReply | undefined => {
      const result = member.state.step(started);
      if (result === undefined) return undefined;
      const parts = encodeTxnParts(writer, headers.at(result.revision), result);
      return { parts, counts: () => countsText(result.results.map(({ rowCount }) => rowCount)) };
    };

    const { keysToVisit, progress } = started;
    return { step, end: () => started.end(), keysToVisit, progress };
  }

  protected override text(): Pick<RequestDetails, "prefix" | "request"> {
    return { prefix: "read-only txn ", request: txnText(this.#decoded()) };
  }

  protected override count(isDone: boolean, tookMs: number): void {
    this.member.times.requests.readOnlyTxns.observe(tookMs, isDone);
  }

  override ranges(): readonly RangeRequest[] {
    const request = this.#decoded();
    const ops = [...request.success, ...request.failure];
    const ranges = ops.filter((op) => op.kind === "range").map((op) => op.request);
    return ranges.concat(comparedRanges(request));
  }

  #decoded(): TxnRequest {
    const request = decodeTxnRequest(this.#message);
    return request instanceof Malformed ? unreachable("it was checked") : request;
  }
}

const countText = (rows: number): string => `range_response_count:${rows}`;

const countsText = (counts: readonly number[]): string =>
  `responses:<${counts.map(countText).join(" ")}>`;

/** The number of ranges is limited by the operations in a transaction. */
function txnCounts({ results }: TxnOutcome): readonly number[] {
  return results.filter(isRange).map(({ rows }) => rows.length);
}

const isRange = (result: OpOutcome): result is Extract<OpOutcome, { readonly kind: "range" }> =>
  result.kind === "range";
