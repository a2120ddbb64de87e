// Failures of a store, and stores with wrong content. The member must stop.
import { isExecutable } from "../base/executable.ts";
import { sizeText } from "../base/text/sizeText.ts";
import type { Table } from "./engine.ts";
import type { StoreEngine } from "./engineNames.ts";
import { tableNames } from "./tables.ts";

interface LostStore {
  readonly file: string;
  /** First and last entry of the log. */
  readonly saved: { readonly from: number; readonly to: number };
}

/** Disk space for a copy of the store, which is written beside it. */
export interface MissingSpace {
  readonly folder: string;
  readonly needBytes: number;
  readonly freeBytes: number;
  /** Whether the copy is a conversion, and not a defragmentation. */
  readonly changesEngine: boolean;
}

export type EngineFailure =
  /** The row fails its checksum, or is stored under another row's key. */
  | { readonly kind: "damaged"; readonly table: Table; readonly key: Uint8Array }
  /** The check before the store is opened has found a damaged page. */
  | ({
      readonly kind: "damagedFile";
      readonly page: number;
      readonly offset: number;
      readonly reason: string;
    } & LostStore)
  /** The log continues a store that is missing. */
  | ({ readonly kind: "missing" } & LostStore)
  | { readonly kind: "foreignCluster"; readonly found: bigint; readonly expected: bigint }
  | { readonly kind: "foreignMember"; readonly found: bigint; readonly expected: bigint }
  /** No LMDB package can be loaded; `reason` says why for each one. */
  | { readonly kind: "noEngine"; readonly wanted: StoreEngine; readonly reason: string }
  | { readonly kind: "noSpace"; readonly space?: MissingSpace }
  | { readonly kind: "io"; readonly reason: string };

export class EngineFault extends Error {
  override readonly name = "EngineFault";
  readonly failure: EngineFailure;

  constructor(failure: EngineFailure, options?: ErrorOptions) {
    super(describeFailure(failure), options);
    this.failure = failure;
  }
}

function describeFailure(failure: EngineFailure): string {
  switch (failure.kind) {
    case "damaged": {
      const key = Buffer.from(failure.key).toString("hex");
      return `the store is damaged: table ${tableNames[failure.table]}, key ${key}`;
    }
    case "damagedFile": {
      const { file, page, offset, reason } = failure;
      return `the store ${file} is damaged at page ${page}, offset ${offset}: ${reason}; ${describeSaved(failure)}`;
    }
    case "missing":
      return `the store ${failure.file} is missing; ${describeSaved(failure)}`;
    case "foreignCluster":
      return `the store belongs to cluster ${formatHexId(failure.found)}, not to ${formatHexId(failure.expected)}`;
    case "foreignMember":
      return `the store belongs to member ${formatHexId(failure.found)}, not to ${formatHexId(failure.expected)}`;
    case "noEngine":
      return describeNoEngine(failure.wanted, failure.reason);
    case "noSpace":
      return describeNoSpace(failure.space);
    case "io":
      return `the store failed: ${failure.reason}`;
  }
}

function describeNoSpace(space: MissingSpace | undefined): string {
  const reason = "no space left on the disk for the store";
  if (space === undefined) return reason;

  const { folder, needBytes, freeBytes, changesEngine } = space;
  const action = changesEngine ? "converting it for another engine" : "defragmenting it";
  const alternative = changesEngine
    ? "keep using the engine that wrote the store (--store-engine)"
    : "start the member and compact its history first";
  return [
    `${reason}: ${action} takes ${sizeText(needBytes)} in ${folder}, beside the old store, and only ${sizeText(freeBytes)} are free`,
    `Free some space, or ${alternative}.`,
  ].join("\n");
}

/** Two lines: the problem and its remedy. */
function describeNoEngine(wanted: StoreEngine, reason: string): string {
  const { version, platform, arch } = process;
  const remedy =
    wanted === "node-lmdb"
      ? "Set --store-engine (in a program, storeEngine) to auto, which converts the store for lmdb. If init or join has stored the flag, repeat that command with the new value."
      : adviseOnLoading(reason);
  return [
    `a data directory needs LMDB, which cannot be loaded (Node ${version}, ${platform} ${arch}): ${reason}`,
    remedy,
  ].join("\n");
}

/** The dynamic loader's error for a library that is missing, or lacks a version of a symbol. */
const systemLibraryError = /\.so[.\d]*: (version .* not found|cannot open shared object)/;

function adviseOnLoading(reason: string): string {
  if (systemLibraryError.test(reason)) {
    return "A library of this system is too old or missing: LMDB needs glibc 2.34 and the libstdc++ of GCC 11, or later versions. Use a newer system or the container image, or keep everything in memory (quorlet dev --memory).";
  }
  return isExecutable()
    ? "Mount /proc and allow the system call memfd_create, through which the executable loads LMDB, or keep everything in memory (quorlet dev --memory)."
    : "Install again with optional packages (npm install --include=optional), or keep everything in memory (quorlet dev --memory; in a program, no dataDir).";
}

const formatHexId = (id: bigint): string => id.toString(16).padStart(16, "0");

function describeSaved({ saved: { from, to } }: LostStore): string {
  return to < from
    ? `the log is empty and continues after entry ${from - 1}`
    : `the log is complete from entry ${from} to ${to}`;
}
