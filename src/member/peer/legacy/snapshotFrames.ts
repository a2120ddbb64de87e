// The transfer of a snapshot in protocol versions 1 to 4: a CRC32C of the rest, a head and a body.
import { LogIndex, type MemberId, Term } from "../../../base/brand.ts";
import { emptyBytes } from "../../../base/bytes.ts";
import { crc32c, joinedCrc32c } from "../../../base/crc.ts";
import { rejectFrame } from "../counters.ts";
import type { PeerMessage } from "../messages.ts";
import { flag, type LegacyCodec, memberId, oneOf, pack, Reader, u8, u32, u64 } from "./layout.ts";

const type = oneOf(
  1,
  "snapshotOffer",
  "snapshotChunk",
  "snapshotEnd",
  "snapshotAck",
  "snapshotRejection",
  "snapshotAbort",
);
const crcField = { crc: u32 };
const head = { kind: type, zero: u8, transfer: u64, sequence: u32 };
/** The voters, the outgoing voters and the learners follow, each as a count and IDs. */
const offer = { index: u64, term: u64, leaderTerm: u64 };
const idCount = { count: u8 };
const idItem = { id: memberId };
const end = { leaderTerm: u64, rows: u64, bytes: u64, digest: u32 };
/** `next` takes the place of the sequence number. */
const ack = { nextExpected: u32, done: flag };
const rejection = { reason: oneOf(1, "unknown", "damaged", "busy", "failed", "stale") };

export const snapshotCodec: LegacyCodec = {
  encode(message) {
    switch (message.kind) {
      case "snapshotOffer": {
        const { meta, leaderTerm } = message;
        const { voters, outgoing, learners } = meta.membership;
        const lists = [voters, outgoing, learners].flatMap(packIds);
        return packWithCrc(
          message,
          0,
          Buffer.concat([pack(offer, { ...meta, leaderTerm }), ...lists]),
        );
      }
      case "snapshotChunk":
        return packWithCrc(message, message.sequence, message.payload, message.checksum);
      case "snapshotEnd":
        return packWithCrc(message, message.sequence, pack(end, message));
      case "snapshotAck":
        return packWithCrc(message, message.next, pack(ack, message));
      case "snapshotRejection":
        return packWithCrc(message, 0, pack(rejection, message));
      case "snapshotAbort":
        return packWithCrc(message, 0, emptyBytes);
      default:
        return undefined;
    }
  },

  decode(reader) {
    const { crc } = reader.read(crcField);
    const fields = reader.read(head);
    const body = reader.readRest();
    const checksum = crc32c(body);
    if (crc !== computeCrc(pack(head, fields), body, checksum)) {
      rejectFrame("the checksum is wrong");
    }

    const { kind, transfer, sequence } = fields;
    if (kind === "snapshotChunk") return { kind, transfer, sequence, checksum, payload: body };
    return decodeBody(new Reader(body), { kind, transfer, sequence });
  },
};

interface Place {
  readonly kind: ReturnType<typeof type.read>;
  readonly transfer: number;
}

function decodeBody(
  body: Reader,
  { kind, transfer, sequence }: Place & { readonly sequence: number },
): PeerMessage {
  switch (kind) {
    case "snapshotOffer": {
      const { index, term, leaderTerm } = body.read(offer);
      const membership = {
        voters: readIds(body),
        outgoing: readIds(body),
        learners: readIds(body),
      };
      const meta = { index: LogIndex(index), term: Term(term), membership };
      return { kind, transfer, meta, leaderTerm: Term(leaderTerm) };
    }
    case "snapshotEnd": {
      const { leaderTerm, ...totals } = body.read(end);
      return { kind, transfer, sequence, leaderTerm: Term(leaderTerm), ...totals };
    }
    case "snapshotAck":
      return { kind, transfer, next: sequence, ...body.read(ack) };
    case "snapshotRejection":
      return { kind, transfer, ...body.read(rejection) };
    default:
      return { kind: "snapshotAbort", transfer };
  }
}

function packWithCrc(
  { kind, transfer }: Place,
  sequence: number,
  body: Uint8Array,
  checksum = crc32c(body),
): readonly Uint8Array[] {
  const first = pack(head, { kind, zero: 0, transfer, sequence });
  return [pack(crcField, { crc: computeCrc(first, body, checksum) }), first, body];
}

/** Uses the checksum of the body, so that a chunk is read only once. */
const computeCrc = (first: Uint8Array, body: Uint8Array, checksumOfBody: number): number =>
  joinedCrc32c(crc32c(first), checksumOfBody, body.length);

const packIds = (ids: readonly MemberId[]): readonly Buffer[] => [
  pack(idCount, { count: ids.length }),
  ...ids.map((id) => pack(idItem, { id })),
];

const readIds = (body: Reader): readonly MemberId[] =>
  body.readList(idItem, body.read(idCount).count).map(({ id }) => id);
