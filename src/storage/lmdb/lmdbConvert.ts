// Converts a store for the other LMDB package, since neither reads the other's files
// (lmdbAddon.ts). It reads the pages of the old file, which stays in place until the new one is
// durable and replaces it by one rename. With the same package, this is a defragmentation.
//
//   <member>/store.converted/data.mdb, lock.mdb    what is being written; the next start removes what a crash left
import fs from "node:fs";
import path from "node:path";
import type { Log, OnProgress } from "../../base/ports.ts";
import { Table } from "../engine.ts";
import { EngineFault, type MissingSpace } from "../engineFault.ts";
import { inheritOwner } from "../fileOwner.ts";
import { measureFreeBytes } from "../fileSystemSpace.ts";
import { syncFile } from "../syncDirectory.ts";
import type { LmdbAddon, LmdbEnv } from "./lmdbAddon.ts";
import { dataName, replaceStoreFile } from "./lmdbBoot.ts";
import { prepareStoreDirectory } from "./lmdbDirectory.ts";
import { fullBelowBytes, toEngineFault } from "./lmdbFault.ts";
import { checkOwner, checkOwnerRow, type StoreOwner } from "./lmdbOwner.ts";
import { readDataVersion } from "./lmdbPages.ts";
import { frameRow, RowPacker } from "./lmdbRows.ts";
import { withLmdbTrees } from "./lmdbScan.ts";
import { openTables } from "./lmdbTables.ts";
import type { LmdbTrees } from "./lmdbTree.ts";
import { listCompanions, placeCompanion } from "./storePlaces.ts";

/** Points at which tests kill the process, in this order. */
export type ConvertStep = "copying" | "copied" | "synced" | "replaced" | "cleared";

/** The limits of one transaction, which its last row may exceed. Each transaction is synced. */
const stepRowsMax = 20_000;
const stepBytesMax = 16 * 1024 * 1024;
/** Address space for each byte of the old file, since rows do not always fill their pages. */
const mapPerByte = 4;
const mapSlackBytes = 64 * 1024 * 1024;

export interface ConvertOptions {
  /** Folder of the store, whose file was just checked. */
  readonly directory: string;
  readonly owner: StoreOwner;
  readonly log: Log;
  /** Called after each transaction with the MiB written so far. */
  readonly onConvert?: OnProgress;
  readonly onConvertStep?: (step: ConvertStep) => void;
}

/** @throws {EngineFault} foreign, damaged, noSpace or io; the old file is then unchanged. */
export function convertStore(addon: LmdbAddon, options: ConvertOptions): void {
  const { directory, onConvertStep } = options;
  try {
    withLmdbTrees(path.join(directory, dataName), (trees) => writeConverted(trees, addon, options));
    // The file is closed by now, since Windows cannot replace an open file.
    replaceStoreFile(convertedDirectory(directory), directory);
    onConvertStep?.("replaced");
  } finally {
    clearConverted(directory);
  }
  onConvertStep?.("cleared");
}

/** Removes what an interrupted conversion left behind. */
export function clearConverted(directory: string): void {
  for (const converted of listCompanions(directory, "converted")) {
    fs.rmSync(converted, { recursive: true, force: true });
  }
}

const convertedDirectory = (directory: string): string => placeCompanion(directory, "converted");

/** Writes the new file beside the old one; durable on return. */
function writeConverted(trees: LmdbTrees, addon: LmdbAddon, options: ConvertOptions): void {
  const { directory, owner, onConvertStep } = options;
  trees.ownerRows().next((key, value) => {
    checkOwnerRow(key, value, owner);
    return true;
  });

  const newDirectory = convertedDirectory(directory);
  const usedBytes = trees.usedBytes();
  const space = {
    folder: path.dirname(newDirectory),
    needBytes: Math.max(usedBytes, fullBelowBytes),
    freeBytes: measureFreeBytes(directory),
    changesEngine: readDataVersion(path.join(directory, dataName)) !== addon.dataVersion,
  };
  if (space.freeBytes < space.needBytes) throw new EngineFault({ kind: "noSpace", space });

  options.log.info("converting the store for another engine", {
    engine: addon.name,
    MiB: mebibytes(usedBytes),
  });
  try {
    prepareStoreDirectory(newDirectory);
    // The member must be able to remove what a crash leaves here.
    inheritOwner({ file: newDirectory, reference: directory });

    const mapBytes = mapPerByte * usedBytes + mapSlackBytes;
    const env = addon.open({ directory: newDirectory, mapBytes });
    try {
      openTables(env);
      let doneBytes = 0;
      copyRows(trees, env, (bytes) => {
        doneBytes += bytes;
        options.onConvert?.(mebibytes(doneBytes), mebibytes(usedBytes));
        onConvertStep?.("copying");
      });
      checkOwner(env, owner);
    } finally {
      env.close();
    }
    onConvertStep?.("copied");

    inheritOwner({ file: path.join(newDirectory, dataName), reference: directory });
    syncFile(path.join(newDirectory, dataName));
    onConvertStep?.("synced");
  } catch (error) {
    // Check the free space before removing the new file; afterwards the disk would not look full.
    throw withSpaceDetails(toEngineFault(error, newDirectory), space);
  }
}

function withSpaceDetails(fault: EngineFault, space: MissingSpace): EngineFault {
  if (fault.failure.kind !== "noSpace") return fault;
  return new EngineFault({ kind: "noSpace", space }, { cause: fault });
}

/** @param onStep called with the bytes of each transaction. */
function copyRows(trees: LmdbTrees, env: LmdbEnv, onStep: (bytes: number) => void): void {
  const packer = new RowPacker();
  for (const table of Object.values(Table)) {
    const rows = trees.rows(table, { isChecked: true });
    for (let isMore = true; isMore;) {
      let bytes = 0;
      env.writeNow((put) => {
        let count = 0;
        isMore = rows.next((key, value) => {
          const framed = frameRow(packer.pack({ table, key, value }));
          // The check has verified that the keys ascend.
          put(table, key, framed, true);
          bytes += framed.length;
          count++;
          return count < stepRowsMax && bytes < stepBytesMax;
        });
      });
      onStep(bytes);
    }
  }
}

const mebibytes = (bytes: number): number => Math.round(bytes / 2 ** 20);
