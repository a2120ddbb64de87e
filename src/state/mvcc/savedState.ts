// The store's record in Table.meta. Every batch contains it,
// so that the rows and the applied index always agree:
//
//   0        1          9       17         25          33      41
//   | u8     | applied  | term  | revision | compacted | swept | digest |    safe integers as f64 BE
//
// Every release can read version 1. Version 2 is used once users or roles were changed, so that a
// release without authentication rejects the store instead of serving it to all clients. While the
// rows of a long change are written, the version is 3, or 4 with users: then the rows after the
// revision do not belong to this state and are removed when the store is opened. With a feature
// level above 0, the version is 4 higher, and the level follows as one more byte.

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
  /** -1 if never compacted. */
  readonly compacted: number;
  /** -1 if never compacted. */
  readonly swept: number;
  readonly digest: number;
  /** Whether users or roles were ever changed. */
  readonly hasUsers: boolean;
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
  hasUsers: false,
  featureLevel: 0,
  isPartlyWritten: false,
};

const formatVersion = 1;
const formatVersionWithUsers = 2;
/** Added to both versions. */
const aheadVersions = 2;
/** Added to all four versions. */
const levelVersions = 4;
const savedBytes = 49;

export function encodeSavedState(state: SavedState): Buffer {
  const bytes = Buffer.allocUnsafeSlow(savedBytes + Number(state.featureLevel > 0));
  bytes[0] =
    (state.hasUsers ? formatVersionWithUsers : formatVersion) +
    (state.isPartlyWritten ? aheadVersions : 0);
  if (state.featureLevel > 0) {
    bytes[0] += levelVersions;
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
  const version = (bytes[0] ?? 0) - (featureLevel > 0 ? levelVersions : 0);
  const isKnown = version >= formatVersion && version <= formatVersionWithUsers + aheadVersions;
  const isComplete = bytes.length === savedBytes + Number(featureLevel > 0);
  assert(isComplete && isKnown, `unknown store format ${bytes[0]}`);
  const isPartlyWritten = version > formatVersionWithUsers;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return {
    applied: { index: LogIndex(view.getFloat64(1)), term: Term(view.getFloat64(9)) },
    revision: view.getFloat64(17),
    compacted: view.getFloat64(25),
    swept: view.getFloat64(33),
    digest: view.getFloat64(41),
    hasUsers: version - (isPartlyWritten ? aheadVersions : 0) === formatVersionWithUsers,
    featureLevel,
    isPartlyWritten,
  };
}
