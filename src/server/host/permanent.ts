// Decides which faults another start of the member cannot fix.

import { errorCode } from "../../base/builtins.ts";
import { UnsupportedFeatureError } from "../../base/features.ts";
import { isDiskFullError } from "../../base/fileError.ts";
import { StartError } from "../../base/startError.ts";
import { ExcludedError } from "../../member/agreement/handshakes.ts";
import { NotForcedError } from "../../member/membership/forceAlone.ts";
import { DataDifferError } from "../../member/store/dataChecks.ts";
import { RestoreMismatchError } from "../../state/apply/restoredState.ts";
import { DataDirError } from "../../storage/directory/dataDirError.ts";
import { EngineFault } from "../../storage/engineFault.ts";
import { LogFault } from "../../storage/wal/log.ts";

/**
 * True if the next start would fail in the same way until a person intervenes, and after a failed
 * read, write or sync: the page cache may then show data that never reached the disk.
 *
 * Damage that is found while the member runs is not permanent: the next start checks everything,
 * sets damaged parts aside and has them repaired by other members, or reports that this is
 * impossible.
 */
export function isPermanent(error: unknown, phase: "start" | "run"): boolean {
  const operatorErrors = [
    ExcludedError,
    NotForcedError,
    RestoreMismatchError,
    DataDifferError,
    UnsupportedFeatureError,
  ];
  if (operatorErrors.some((kind) => error instanceof kind)) return true;
  if (isDiskFullError(error)) return false;

  if (error instanceof StartError) return phase === "start" && !isOutOfFiles(error.cause);
  if (error instanceof DataDirError) return phase === "start" || error.failure.kind === "inUse";
  if (!(error instanceof LogFault) && !(error instanceof EngineFault)) return false;
  if (isOutOfFiles(error.cause)) return false;
  const { kind } = error.failure;
  return kind !== "noSpace" && (phase === "start" || kind !== "damaged");
}

/** Other code in the process, or another process, may use up the descriptors for a while. */
const isOutOfFiles = (cause: unknown): boolean =>
  errorCode(cause) === "EMFILE" || errorCode(cause) === "ENFILE";
