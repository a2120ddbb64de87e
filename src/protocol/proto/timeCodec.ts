// Messages of quorlet.History, Quorlet's own service for the times of revisions. Times are
// milliseconds since the Unix epoch.
import { integer, message, repeated } from "./schema.ts";

export const revisionAtPath = "/quorlet.History/RevisionAt";
export const revisionTimesPath = "/quorlet.History/Times";

/** The limit on the revisions in one request for times. */
export const timedRevisionsMax = 10_000;

export const revisionAtRequest = message({ timeMs: integer });
/** The response of RevisionAt. */
export const timedRevision = message({ revision: integer, timeMs: integer });
export const revisionTimesRequest = message({ revisions: repeated(integer) });
/** Revisions without a known time are omitted. */
export const revisionTimesResponse = message({ times: repeated(timedRevision) });
