// The store's record in Table.meta. Every batch contains it, so that the rows and the applied index
// always agree:
//
//   0        1          9       17         25          33      41
//   | u8     | applied  | term  | revision | compacted | swept | digest |    safe integers as f64 BE
//
// The version is 2. While the rows of a long change are written, it is 4: then the rows after the
// revision do not belong to this state and are removed when the store is opened. With a feature
// level above 0, the version is 4 higher, and the level follows as one more byte. Releases up to
// 0.15.0 write 1 and 3 instead if the store has no users.

import { assert } from "../../base/assert.ts";
import { LogIndex, Term } from "../../base/brand.ts";
import { checkLevel } from "../../base/features.ts";

export interface Applied {
  readonly index: LogIndex;
  readonly term: Term;
}

export interface SavedState {
  readonly applied: Applied;
  readonly revision: number;
  /** The last compacted revision, or -1 if there is none. */
  readonly compacted: number;
  /** The last compaction whose rows are all deleted, or -1 if there is none. */
  readonly swept: number;
  readonly digest: number;
  /** See base/features.ts. */
  readonly featureLevel: number;
  /** Whether there may be rows after the revision. */
  readonly isPartlyWritten: boolean;
}

export const savedStateKey: Uint8Array = Buffer.from("store", "latin1");
export const freshState: SavedState = {
  applied: { index: LogIndex(0), term: Term(0) },
  revision: 1,
  compacted: -1,
  swept: -1,
  digest: 0,
  featureLevel: 0,
  isPartlyWritten: false,
};

const formatVersionMin = 1;
const formatVersion = 2;
/** This is added to the version while a change is partly written. */
const partlyWrittenOffset = 2;
/** This is added to the version if the feature level is above 0. */
const featureLevelOffset = 4;
const savedBytes = 49;

const encodedLength = (featureLevel: number): number =>
  featureLevel > 0 ? savedBytes + 1 : savedBytes;

export function encodeSavedState(state: SavedState): Buffer {
  const bytes = Buffer.allocUnsafeSlow(encodedLength(state.featureLevel));
  bytes[0] = formatVersion;
  if (state.isPartlyWritten) bytes[0] += partlyWrittenOffset;
  if (state.featureLevel > 0) {
    bytes[0] += featureLevelOffset;
    bytes[savedBytes] = state.featureLevel;
  }

  bytes.writeDoubleBE(state.applied.index, 1);
  bytes.writeDoubleBE(state.applied.term, 9);
  bytes.writeDoubleBE(state.revision, 17);
  bytes.writeDoubleBE(state.compacted, 25);
  bytes.writeDoubleBE(state.swept, 33);
  bytes.writeDoubleBE(state.digest, 41);
  return bytes;
}

/** @throws {AssertionFailure | UnsupportedFeatureError} for an unknown format. */
export function decodeSavedState(bytes: Uint8Array): SavedState {
  const featureLevel = bytes[savedBytes] ?? 0;
  checkLevel(featureLevel);
  const version = (bytes[0] ?? 0) - (featureLevel > 0 ? featureLevelOffset : 0);
  const isKnown = version >= formatVersionMin && version <= formatVersion + partlyWrittenOffset;
  const isComplete = bytes.length === encodedLength(featureLevel);
  assert(isComplete && isKnown, `unknown store format ${bytes[0]}`);

  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return {
    applied: { index: LogIndex(view.getFloat64(1)), term: Term(view.getFloat64(9)) },
    revision: view.getFloat64(17),
    compacted: view.getFloat64(25),
    swept: view.getFloat64(33),
    digest: view.getFloat64(41),
    featureLevel,
    isPartlyWritten: version > formatVersion,
  };
}
