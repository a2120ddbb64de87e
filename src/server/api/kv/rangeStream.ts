// KV.RangeStream of etcd 3.7: sends the response to a range in several messages. Each is read when
// the client has received the previous ones.

import {
  type EtcdError,
  errInvalidSortOption,
  errLearnerRejectsStream,
  errMalformed,
  errStreamFilter,
  errStreamOrder,
} from "../../../base/errors.ts";
import type { ReadCompletion } from "../../../member/service.ts";
import { decodeRangeRequest } from "../../../protocol/proto/decodeRequests.ts";
import { encodeRangeStreamResponse } from "../../../protocol/proto/encodeResponses.ts";
import { type RangeRequest, SortOrder, SortTarget } from "../../../protocol/proto/kv.ts";
import { Malformed } from "../../../protocol/proto/reader.ts";
import type { RangePart } from "../../../state/apply/outcome.ts";
import { defaultReadBounds } from "../../../state/read/readBounds.ts";
import { StreamedRange } from "../../../state/read/rangeStreamReader.ts";
import type { StreamCall, StreamHandler } from "../call.ts";
import { type ReadContext, rejectionOf } from "../reads/unaryRead.ts";
import { checkRange } from "./validate.ts";

export class RangeStream implements StreamHandler, ReadCompletion {
  readonly #readContext: ReadContext;
  readonly call: StreamCall;
  /** undefined until the request has arrived. */
  #next: (() => RangePart) | undefined;
  #isOver = false;
  #isWaiting = false;
  /** Nothing is held between two parts, so each is queued as a small read of its own. */
  readonly keysToVisit = defaultReadBounds.step.keys;

  constructor(readContext: ReadContext, call: StreamCall) {
    this.#readContext = readContext;
    this.call = call;
  }

  get user(): string {
    return this.#readContext.member.access.userName;
  }

  onMessage(message: Uint8Array): void {
    // Accept one request. grpc-go's server also ignores further ones.
    if (this.#next !== undefined || this.#isOver) return;
    const { member } = this.#readContext;
    const request = decodeRangeRequest(Buffer.from(message));
    const rejection = member.rejectsClients ? errLearnerRejectsStream : rejectionOfStream(request);
    if (rejection !== undefined) this.onRejected(rejection);
    else if (!(request instanceof Malformed)) {
      const range = new StreamedRange(request);
      this.#next = () => member.state.step(range);
      if (request.serializable) member.continueRead(this);
      else member.readIndex(this);
    }
  }

  onReady(): void {
    if (this.#isOver || this.#next === undefined) return;
    const { times } = this.#readContext.member;
    const sinceMs = times.nowMs();
    try {
      this.#sendPart(this.#next());
      times.requests.rangeReads.observe(times.nowMs() - sinceMs, true);
    } catch (error) {
      times.requests.rangeReads.observe(times.nowMs() - sinceMs, false);
      this.onRejected(rejectionOf(error));
    }
  }

  onDrain(): void {
    if (!this.#isWaiting || this.#isOver) return;
    this.#isWaiting = false;
    this.#readContext.member.continueRead(this);
  }

  onHalfClose(): void {}

  onCancel(): void {
    this.#isOver = true;
  }

  onRejected(error: EtcdError): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.call.fail(error);
  }

  #sendPart({ rows, end }: RangePart): void {
    const { writer, headers } = this.#readContext;
    const last = end && { ...end, header: headers.at(end.revision) };
    // Do not send a message for a step that has only counted.
    const isEmpty = rows.length === 0 && last === undefined;
    const hasSpace = isEmpty || this.call.write(encodeRangeStreamResponse(writer, rows, last));
    if (last !== undefined) {
      this.#isOver = true;
      this.call.end();
    } else if (hasSpace) this.#readContext.member.continueRead(this);
    else this.#isWaiting = true;
  }
}

/** Checks the request in etcd's order. */
function rejectionOfStream(request: RangeRequest | Malformed): EtcdError | undefined {
  if (request instanceof Malformed) return errMalformed(request.reason);
  const { sortOrder, sortTarget } = request;
  const rejection = checkRange(request);
  if (rejection !== undefined) return rejection;
  // etcd refuses an unknown order since 3.6. Range still accepts it, for clients of 3.5.
  if (sortOrder < SortOrder.none || sortOrder > SortOrder.descend) return errInvalidSortOption;
  const isByKey = sortOrder === SortOrder.ascend && sortTarget === SortTarget.key;
  if (sortOrder !== SortOrder.none && !isByKey) return errStreamOrder;
  const filters = [
    request.minModRevision,
    request.maxModRevision,
    request.minCreateRevision,
    request.maxCreateRevision,
  ];
  return filters.some((revision) => revision !== 0) ? errStreamFilter : undefined;
}
