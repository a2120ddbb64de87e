// The frame in which a member describes its history (peer protocol version 4). A comparison takes
// three of them, so that each member receives a summary that was selected for it:
//
//   A to B   request = a
//   B to A   request = b, response = a
//   A to B                response = b
//
// A new leader sends one without either number, which usually saves its followers the round trip.
import { checksumFields, spanFields } from "../../state/apply/appliedTerms.ts";
import { FrameKind } from "../peer/frame.ts";
import { CounterWriter, readCounterFrame } from "./counterFrames.ts";
import type { HistorySummary } from "./history.ts";

/** Each of these numbers is 0 if it does not apply. */
export interface HistoryFrame extends HistorySummary {
  /** The number with which the receiver is to respond. */
  readonly request: number;
  readonly response: number;
  /** The term that the sender leads. */
  readonly leaderTerm: number;
  /** The first entry of that term which the receiver has reported, and the sender lacks. */
  readonly lostIndex: number;
  /** Of the sender's last applied change of members, if it has a leader. Releases before 0.11.0 omit it. */
  readonly membershipIndex: number;
}

/** The three frames of a comparison, in their order, and the frame of a new leader. */
export type HistoryFrameKind = "request" | "responseWithRequest" | "response" | "announcement";

export function kindOf({ request, response }: HistoryFrame): HistoryFrameKind {
  if (response === 0) return request === 0 ? "announcement" : "request";
  return request === 0 ? "response" : "responseWithRequest";
}

const headFields = [
  "request",
  "response",
  "leaderTerm",
  "lostIndex",
  "fingerprint",
  "commit",
  "last",
] as const;

export const encodeHistoryFrame = (frame: HistoryFrame): Uint8Array =>
  new CounterWriter()
    .record(headFields, frame)
    .list(spanFields, frame.spans)
    .list(checksumFields, frame.checksums)
    .record(["membershipIndex"], frame)
    .finish(FrameKind.history);

/** @returns undefined for an invalid frame. */
export const decodeHistoryFrame = (bytes: Uint8Array): HistoryFrame | undefined =>
  readCounterFrame(bytes, (reader) => ({
    ...reader.record(headFields),
    spans: reader.list(spanFields),
    checksums: reader.list(checksumFields),
    membershipIndex: reader.optional(),
  }));
