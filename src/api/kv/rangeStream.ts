// KV.RangeStream of etcd 3.7: sends the response to a range in several messages. Each is read when
// the client has received the previous ones.

import {
  type EtcdError,
  errInvalidSortOption,
  errLearnerRejectsSince36,
  errMalformed,
  errStreamFilter,
  errStreamOrder,
} from "../../base/errors.ts";
import { decodeRangeRequest } from "../../protocol/proto/decodeRequests.ts";
import { encodeRangeStreamResponse } from "../../protocol/proto/encodeResponses.ts";
import { type RangeRequest, SortOrder, SortTarget } from "../../protocol/proto/kv.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { RangeStreamReader } from "../../state/read/rangeStreamReader.ts";
import { defaultReadBounds } from "../../state/read/readBounds.ts";
import type { StreamCall, StreamHandler } from "../call.ts";
import { streamRead } from "../reads/streamRead.ts";
import type { ReadContext } from "../reads/unaryRead.ts";
import { checkRange } from "./validate.ts";

export const rangeStream = (context: ReadContext, call: StreamCall): StreamHandler =>
  streamRead(context.member, call, function* (read, message) {
    if (context.member.rejectsClients) throw errLearnerRejectsSince36;
    const request = decodeRangeRequest(Buffer.from(message));
    if (request instanceof Malformed) throw errMalformed(request.reason);
    const rejection = checkRangeStream(request);
    if (rejection !== undefined) throw rejection;

    // Little is held between two parts, so each is queued as a small read of its own.
    read.keysToVisit = defaultReadBounds.step.keys;
    yield request.serializable ? "queue" : "quorum";

    const reader = new RangeStreamReader(request);
    for (;;) {
      const { isLast, hasSpace } = sendPart(context, call, reader);
      if (isLast) return call.end();
      if (!hasSpace) yield "client";
      yield "queue";
    }
  });

function sendPart(
  { member, writer, headers }: ReadContext,
  call: StreamCall,
  reader: RangeStreamReader,
): { readonly isLast: boolean; readonly hasSpace: boolean } {
  const { times } = member;
  const sinceMs = times.nowMs();
  let isDone = false;

  try {
    const { rows, end } = member.state.step(reader);
    const last = end && { ...end, header: headers.at(end.revision) };
    // Do not send a message for a step that has only counted.
    const isEmpty = rows.length === 0 && last === undefined;
    const hasSpace = isEmpty || call.write(encodeRangeStreamResponse(writer, rows, last));
    isDone = true;
    return { isLast: last !== undefined, hasSpace };
  } finally {
    times.requests.rangeReads.observe(times.nowMs() - sinceMs, isDone);
  }
}

/** Checks the request in etcd's order. */
function checkRangeStream(request: RangeRequest): EtcdError | undefined {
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
