// Requests and responses about leases, the membership and hashes in protocol versions 1 to 4.
import { decodeAttributes, encodeAttributes } from "../../../state/apply/memberRecord.ts";
import { rejectFrame } from "../counters.ts";
import { leaseRecordsMax } from "../messages.ts";
import {
  f64,
  flag,
  type LegacyCodec,
  leaseId,
  oneOf,
  pack,
  u8,
  u32,
  u48,
  u48BigEndian,
} from "./layout.ts";

const leaseHead = { kind: oneOf(1, "leaseQueries", "leaseReplies"), zero: u8, count: u32 };
const query = { request: u48, requestType: oneOf(1, "renew", "timeToLive"), id: leaseId };
const reply = { request: u48, isLeader: flag, ttlSec: f64, grantedTtlSec: f64 };

export const leaseCodec: LegacyCodec = {
  encode(message) {
    const { kind } = message;
    if (kind !== "leaseQueries" && kind !== "leaseReplies") return undefined;

    const records =
      kind === "leaseQueries"
        ? message.queries.map((one) => pack(query, one))
        : message.replies.map((one) => pack(reply, one));
    return [pack(leaseHead, { kind, zero: 0, count: records.length }), ...records];
  },

  decode(reader) {
    const { kind, count } = reader.read(leaseHead);
    if (count > leaseRecordsMax) rejectFrame("the frame holds too many records");
    return kind === "leaseQueries"
      ? { kind, queries: reader.readList(query, count) }
      : { kind, replies: reader.readList(reply, count) };
  },
};

const changeHead = {
  kind: oneOf(1, "changeRequest", "changeRejection"),
  incarnation: u48BigEndian,
  sequence: u48BigEndian,
};
/** The attributes of the member follow, as they are stored. */
const changeRequest = { change: oneOf(1, "addVoter", "addLearner", "remove", "update", "promote") };
const changeRejection = {
  reason: oneOf(
    0,
    "impossible",
    "memberExists",
    "peerUrlExists",
    "notEnoughStarted",
    "badUrls",
    "memberNotFound",
    "notLearner",
    "learnerNotReady",
    "tooManyLearners",
    "unhealthy",
  ),
};

export const changeCodec: LegacyCodec = {
  encode(message) {
    const { kind } = message;
    if (kind !== "changeRequest" && kind !== "changeRejection") return undefined;

    const head = pack(changeHead, { kind, ...message.number });
    if (kind === "changeRejection") return [head, pack(changeRejection, message)];
    const { id, peerUrls } = message;
    const attributes = encodeAttributes({ id, logId: 0, name: "", peerUrls, clientUrls: [] });
    return [head, pack(changeRequest, message), attributes];
  },

  decode(reader) {
    const { kind, ...number } = reader.read(changeHead);
    if (kind === "changeRejection") return { kind, number, ...reader.read(changeRejection) };
    const { change } = reader.read(changeRequest);
    const { id, peerUrls } = decodeAttributes(reader.readRest()) ?? rejectFrame("bad attributes");
    return { kind, number, change, id, peerUrls };
  },
};

/** Fields that do not apply are 0. */
const hash = {
  kind: oneOf(1, "hashRequest", "hashResponse"),
  isFound: flag,
  request: u32,
  revision: f64,
  hash: u32,
  compactRevision: f64,
};
const noHash = { isFound: false, revision: 0, hash: 0, compactRevision: 0 };

export const hashCodec: LegacyCodec = {
  encode(message) {
    if (message.kind === "hashRequest") return [pack(hash, { ...noHash, ...message })];
    if (message.kind !== "hashResponse") return undefined;
    const { found } = message;
    return [pack(hash, { ...noHash, ...message, ...found, isFound: found !== undefined })];
  },

  decode(reader) {
    const { kind, isFound, request, ...found } = reader.read(hash);
    return kind === "hashRequest"
      ? { kind, request, revision: found.revision }
      : { kind, request, found: isFound ? found : undefined };
  },
};
