// The frame in which a member reports digests of its state (peer protocol version 4). The definition of
// each digest is a part of the protocol: with any change, two releases would report a difference.
import { FrameKind } from "../peer/frame.ts";
import { CounterWriter, readCounterFrame } from "./counterFrames.ts";

export const sampleParts = ["revision", "leases", "users", "settings"] as const;
const sampleFields = ["index", ...sampleParts] as const;
/** The digests that are always known, at one log index. */
export type StateSample = Readonly<Record<(typeof sampleFields)[number], number>>;

export const scanParts = ["keys", "values"] as const;
const scanFields = ["index", "revision", "firstRevision", ...scanParts] as const;
/**
 * The digests that require a scan, for the state at one log index. `firstRevision` is the one after the
 * compacted revision. Each digest has 32 bits, or is a `NoDigest`.
 */
export type StateScan = Readonly<Record<(typeof scanFields)[number], number>>;

export const NoDigest = {
  running: 2 ** 32,
  interrupted: 2 ** 32 + 1,
  tooLarge: 2 ** 32 + 2,
} as const;
export const isDigest = (value: number): boolean => value < NoDigest.running;

export interface StateFrame {
  /** 1 if the receiver is to send its own digests. */
  readonly request: number;
  /** Oldest first. */
  readonly samples: readonly StateSample[];
  readonly scan: StateScan;
}

export const encodeStateFrame = (frame: StateFrame): Uint8Array =>
  new CounterWriter()
    .record(["request"], frame)
    .list(sampleFields, frame.samples)
    .record(scanFields, frame.scan)
    .finish(FrameKind.state);

/** @returns undefined for an invalid frame. */
export const decodeStateFrame = (bytes: Uint8Array): StateFrame | undefined =>
  readCounterFrame(bytes, (reader) => ({
    ...reader.record(["request"]),
    samples: reader.list(sampleFields),
    scan: reader.record(scanFields),
  }));
