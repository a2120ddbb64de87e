// The service quorlet.History, which identifies the history and converts between revisions and
// times. Its methods are linearizable reads.
import { EtcdError, errCompacted, StatusCode } from "../base/errors.ts";
import { formatUtc } from "../base/time/pointInTime.ts";
import { historyIdRequest, historyIdResponse } from "../protocol/proto/historyCodec.ts";
import {
  revisionAtRequest,
  revisionTimesRequest,
  revisionTimesResponse,
  timedRevision,
  timedRevisionsMax,
} from "../protocol/proto/timeCodec.ts";
import type { TimeLookup } from "../state/apply/revisionTimes.ts";
import { unaryMethod, whenCurrent } from "./handlers.ts";
import { Service } from "./service.ts";

export class HistoryService extends Service {
  readonly identity = unaryMethod(historyIdRequest.decode, (call, request) => {
    const respond = (): void => {
      const { historyId = "", revision, isInUse } = this.member.status();
      const configVersion = this.member.config.replicated.version;
      const identity = { historyId, configVersion, isInUse };
      call.respond(historyIdResponse.encode(this.writer, this.headers.at(revision), identity));
    };
    if (request.serializable) respond();
    else whenCurrent(this.member, call, respond);
  });

  readonly revisionAt = unaryMethod(revisionAtRequest.decode, (call, request) => {
    whenCurrent(this.member, call, () => {
      const nowMs = Date.now();
      const lookup = this.member.lookUpTime(request.timeMs, nowMs);
      if (lookup.kind === "found") call.respond(timedRevision.encode(this.writer, lookup));
      else call.fail(createLookupError(lookup, nowMs));
    });
  });

  readonly times = unaryMethod(revisionTimesRequest.decode, (call, { revisions }) => {
    if (revisions.length > timedRevisionsMax) {
      const reason = `a request must have at most ${timedRevisionsMax} revisions, not ${revisions.length}`;
      return call.fail(new EtcdError(StatusCode.invalidArgument, reason));
    }

    whenCurrent(this.member, call, () => {
      const times = revisions.flatMap((revision) => {
        const timeMs = this.member.timeOf(revision);
        return timeMs === undefined ? [] : { revision, timeMs };
      });
      call.respond(revisionTimesResponse.encode(this.writer, { times }));
    });
  });
}

function createLookupError(
  lookup: Exclude<TimeLookup, { kind: "found" }>,
  nowMs: number,
): EtcdError {
  const clock = `the member's clock shows ${formatUtc(nowMs)}`;
  switch (lookup.kind) {
    case "future":
      return new EtcdError(StatusCode.outOfRange, `the time is in the future: ${clock}`);
    case "wrongClock":
      return errUnresolved(
        `revision ${lookup.next.first} is dated ${formatUtc(lookup.next.timeMs)}, but ${clock}. Correct the wrong clock; times after the next write are then available`,
      );
    case "conflict": {
      const { earlier, later } = lookup;
      return errUnresolved(
        `a leader's clock was wrong: revision ${earlier.last} is dated ${formatUtc(earlier.timeMs)}, but revision ${later.first} ${formatUtc(later.timeMs)}. Give a revision instead`,
      );
    }
    case "skipped":
      return errUnresolved(
        `the member's clock jumped from ${formatUtc(lookup.fromMs)} to ${formatUtc(lookup.toMs)}. Give a revision instead`,
      );
    case "unknown": {
      const { first, last } = lookup;
      const revisions = first === last ? `revision ${first}` : `revisions ${first} to ${last}`;
      return errUnresolved(`no time was recorded for ${revisions}`);
    }
    case "tooEarly": {
      const { oldest, isCompacted } = lookup;
      if (oldest === undefined) return errUnresolved("no revision has a recorded time");

      // Clients ask for the state before a full second.
      const nextSecondMs = oldest.timeMs - (oldest.timeMs % 1_000) + 1_000;
      const earliest = `the earliest available time is ${formatUtc(nextSecondMs)}`;
      // The first write creates revision 2.
      const unrecorded =
        oldest.first > 2
          ? `no time was recorded for the revisions before ${oldest.first}`
          : "no write was recorded before that time";
      const reason = isCompacted ? errCompacted.message : unrecorded;
      return new EtcdError(StatusCode.outOfRange, `${reason}; ${earliest}`);
    }
  }
}

const errUnresolved = (reason: string): EtcdError =>
  new EtcdError(StatusCode.failedPrecondition, `the revision at that time is unknown: ${reason}`);
