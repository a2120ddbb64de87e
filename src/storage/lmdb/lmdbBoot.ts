// Prepares the stores on disk before one is opened: completes or undoes a replacement that a crash
// interrupted, and sets a damaged store aside if its state can be restored.
//
// <member>/store.damaged-N/ the last store that was set aside, for a person to examine

import fs from "node:fs";
import path from "node:path";
import { attempt } from "../../base/attempt.ts";
import { LogIndex, Term } from "../../base/brand.ts";
import type { Log, OnProgress } from "../../base/ports.ts";
import { EngineFault } from "../engineFault.ts";
import { incomingOutcome, type StorePosition } from "../storeBackend.ts";
import { syncDirectory, syncFile } from "../syncDirectory.ts";
import { checkLmdbFile } from "./lmdbCheck.ts";
import { isSeparate, listCompanions, parseTrailingNumber, placeCompanion } from "./storePlaces.ts";

export const dataName = "data.mdb";
export const markerName = "complete.json";
/** Some builds between 0.1.0 and 0.2.0 left their index of keys here. */
const savedIndexName = "keys.cache";
/** Older stores set aside beyond this number are removed: each may be as large as half the disk. */
export const damagedStoresMax = 1;

export interface StoreBootOptions {
  /** Folder of the store in use; storePlaces.ts locates the others. */
  readonly directory: string;
  /** Where the log begins and ends. */
  readonly logBase: StorePosition;
  readonly lastIndex: LogIndex;
  /** Whether the member can rebuild the state from its own log or from another voter. */
  readonly mayRebuild: boolean;
  readonly log: Log;
  /** Called with the number of checked pages. */
  readonly onPagesChecked?: OnProgress;
  /** The file that `recoverStoreFiles` named has passed its check. */
  readonly isIntact?: boolean;
}

interface StoreFile {
  readonly file: string;
  /** The size of the file, or 0 if it is missing. */
  readonly bytes: number;
}

type StoreLocation = Pick<StoreBootOptions, "directory" | "logBase">;

/** Whether `recoverStoreFiles` may replace the file of the store. */
export const hasIncomingStore = (directory: string): boolean =>
  listCompanions(directory, "incoming").length > 0;

/** Cleans up after the last run. */
export function recoverStoreFiles(place: StoreLocation): StoreFile {
  settleIncoming(place);
  fs.rmSync(path.join(place.directory, savedIndexName), { force: true });
  return storeFileIn(place.directory);
}

export function storeFileIn(directory: string): StoreFile {
  const file = path.join(directory, dataName);
  return { file, bytes: readFileSize(file) };
}

/**
 * Afterwards the directory holds a complete store, or none.
 *
 * @returns whether each of its rows was checked.
 * @throws {EngineFault} if the lost state cannot be restored; nothing was changed then.
 */
export function prepareStore(options: StoreBootOptions): boolean {
  const { directory, logBase, log } = options;
  if (options.isIntact === true) return true;

  const { file, bytes } = recoverStoreFiles(options);
  const saved = { from: logBase.index + 1, to: options.lastIndex };
  if (bytes === 0) {
    // LMDB treats an empty file as a new one.
    if (logBase.index === 0) return false;
    const failure = new EngineFault({ kind: "missing", file, saved });
    if (!options.mayRebuild) throw failure;
    log.warn("the store is missing: starting with an empty one", { why: failure.message });
    return false;
  }

  const damage = checkLmdbFile(file, options.onPagesChecked);
  if (damage === undefined) return true;

  const failure = new EngineFault({ kind: "damagedFile", file, ...damage, saved });
  if (!options.mayRebuild) throw failure;
  const aside = setAside(directory);
  log.warn("the store is damaged: starting with an empty one", { why: failure.message, aside });
  return false;
}

const readFileSize = (file: string): number =>
  fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0;

/** @returns the new path. */
function setAside(directory: string): string {
  const earlier = listCompanions(directory, "damaged");
  const number = parseTrailingNumber(earlier.at(-1) ?? "") + 1;
  const aside = placeCompanion(directory, `damaged-${number}`);
  if (isSeparate(directory)) replaceStoreFile(directory, aside);
  else fs.renameSync(directory, aside);
  syncDirectory(path.dirname(aside));

  for (const old of [...earlier, aside].slice(0, -damagedStoresMax)) {
    fs.rmSync(old, { recursive: true, force: true });
  }
  return aside;
}

/** Completes or removes incoming stores that an earlier start left behind. */
function settleIncoming({ directory, logBase }: StoreLocation): void {
  for (const incoming of listCompanions(directory, "incoming")) {
    if (isAccepted(incoming, logBase)) takeIncoming(incoming, directory);
    fs.rmSync(incoming, { recursive: true, force: true });
  }
}

/** The incoming store is on another disk if the store was moved, or if 0.18.0 has built it. */
function takeIncoming(incoming: string, directory: string): void {
  // No other incoming store has this number, and without a marker the next start removes it.
  const copy = placeCompanion(directory, "incoming-0");
  if (path.dirname(incoming) === directory || !isSeparate(directory)) {
    replaceStoreFile(incoming, directory);
    return;
  }

  fs.mkdirSync(copy, { recursive: true, mode: 0o700 });
  fs.copyFileSync(path.join(incoming, dataName), path.join(copy, dataName));
  syncFile(path.join(copy, dataName));
  replaceStoreFile(copy, directory);
  fs.rmSync(copy, { recursive: true });
}

function isAccepted(incoming: string, logBase: StorePosition): boolean {
  const isThere = fs.existsSync(path.join(incoming, dataName));
  return incomingOutcome(isThere ? readMarker(incoming) : undefined, logBase) === "take";
}

/** The file that `recoverStoreFiles` would put in use. Changes nothing. */
export function currentStoreFile({ directory, logBase }: StoreLocation): StoreFile {
  const accepted = listCompanions(directory, "incoming").findLast((one) =>
    isAccepted(one, logBase),
  );
  return storeFileIn(accepted ?? directory);
}

/** The replacement is atomic, so a crash leaves the old store or the new one. */
export function replaceStoreFile(incoming: string, directory: string): void {
  const created = fs.mkdirSync(directory, { recursive: true, mode: 0o700 });
  if (created !== undefined) syncDirectory(path.dirname(directory));
  renameStoreFile(incoming, directory);
  syncDirectory(directory);
  syncDirectory(incoming);
}

/** The caller must sync both directories. */
export function renameStoreFile(incoming: string, directory: string): void {
  fs.renameSync(path.join(incoming, dataName), path.join(directory, dataName));
}

/** @returns undefined if the store was never finished. */
function readMarker(incoming: string): StorePosition | undefined {
  const file = path.join(incoming, markerName);
  const { index, term } = attempt(() => JSON.parse(fs.readFileSync(file, "utf8"))) ?? {};
  const isValid = Number.isSafeInteger(index) && Number.isSafeInteger(term);
  return isValid ? { index: LogIndex(index), term: Term(term) } : undefined;
}
