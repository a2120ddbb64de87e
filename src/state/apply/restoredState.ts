// Completes a restore. Members are restored separately, so their first leader announces the revision
// that it was restored to, and the revision from which the cluster continues.
//
//   Table.meta  "restored"  →  | revision f64 | whether to raise it u8 |
//   command                    | restored revision f64 | new revision f64 |        all big endian
import { asBuffer } from "../../base/bytes.ts";
import { earliestPlausibleMs } from "../../base/plausibleTime.ts";
import { type Engine, type EngineRow, Table } from "../../storage/engine.ts";

const rowKey = Buffer.from("restored");
const commandBytes = 16;

/** More than any cluster writes between a snapshot and its loss. */
export const fixedBump = 1_000_000_000;
/** No cluster reaches this revision by writing, so a higher one was derived from a clock. */
const clockRevisionMin = 1e13;

export interface RestoredState {
  readonly revision: number;
  /** Whether the first leader raises the revision. */
  readonly isProvisional: boolean;
}

export interface RestoreCompletion {
  readonly from: number;
  /** Equal to `from` if the revision stays. */
  readonly to: number;
}

/** This member was restored from another file, or with another bump, than the first leader. */
export class RestoreMismatchError extends Error {
  override readonly name = "RestoreMismatchError";

  constructor(own: number, leaders: number) {
    super(
      `this member was restored to revision ${own}, but the leader to revision ${leaders}; stop all members, and restore them from the same file with the same --bump-revision`,
    );
  }
}

/**
 * The revision of a restored member until its first leader raises it. A revision that came from a
 * clock gets no fixed bump, which could put it ahead of the clock at the next restore.
 */
export const provisionalRevision = (fileRevision: number): number =>
  fileRevision + (fileRevision < clockRevisionMin ? fixedBump : 1);

/**
 * Microseconds since 2020. This exceeds every revision of a cluster that was restored earlier, unless
 * that has averaged a million writes per second since.
 */
export const clockRevision = (timeMs: number): number =>
  Math.floor(timeMs - earliestPlausibleMs) * 1_000;

/**
 * The new revision if the clock gives no higher one.
 *
 * @param timeMs a plausible time, if there is one. It separates repeated restores of one file.
 */
export const fallbackRevision = (provisional: number, timeMs = earliestPlausibleMs): number =>
  Math.min(
    Number.MAX_SAFE_INTEGER,
    provisional + fixedBump + Math.floor(timeMs - earliestPlausibleMs),
  );

export function restoredRow({ revision, isProvisional }: RestoredState): EngineRow {
  const value = Buffer.alloc(9);
  value.writeDoubleBE(revision);
  value[8] = Number(isProvisional);
  return { key: rowKey, value };
}

/** @returns undefined if the cluster was not restored, or by a release before 0.5.0. */
export function loadRestoredState(engine: Engine): RestoredState | undefined {
  const row = engine.get(Table.meta, rowKey);
  return row && { revision: asBuffer(row).readDoubleBE(0), isProvisional: row[8] === 1 };
}

export function encodeRestoreCompletion({ from, to }: RestoreCompletion): Uint8Array {
  const body = Buffer.alloc(commandBytes);
  body.writeDoubleBE(from);
  body.writeDoubleBE(to, 8);
  return body;
}

/** @returns undefined for invalid bytes. */
export function decodeRestoreCompletion(body: Uint8Array): RestoreCompletion | undefined {
  if (body.length !== commandBytes) return undefined;
  const [from, to] = [asBuffer(body).readDoubleBE(0), asBuffer(body).readDoubleBE(8)];
  return Number.isSafeInteger(from) && Number.isSafeInteger(to) ? { from, to } : undefined;
}
