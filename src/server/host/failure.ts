import { isError } from "../../base/builtins.ts";
import { UnsupportedFeatureError } from "../../base/features.ts";
import { StartError } from "../../base/startError.ts";
import { ExcludedError } from "../../member/agreement/handshakes.ts";
import { NotForcedError } from "../../member/membership/forceAlone.ts";
import { DataDifferError } from "../../member/store/dataChecks.ts";
import { BindError } from "../../net/bindError.ts";
import { RestoreMismatchError } from "../../state/apply/restoredState.ts";
import { DataDirError } from "../../storage/directory/dataDirError.ts";
import { EngineFault } from "../../storage/engineFault.ts";
import { remedies } from "../../storage/remedies.ts";
import { LogFault } from "../../storage/wal/log.ts";
import type { MemberThreadData } from "./control.ts";

/**
 * Errors that do not concern this member, such as a port in use or a package that does not load.
 */
export function isEnvironmentError(error: unknown): boolean {
  if (error instanceof EngineFault) return error.failure.kind === "noEngine";
  return error instanceof BindError;
}

/** Returns the message of an expected error, and the stack trace of any other. */
export function describeMemberFailure(error: unknown, data: MemberThreadData): string {
  if (!isError(error)) return String(error);

  const isSelfExplanatory =
    isEnvironmentError(error) ||
    error instanceof StartError ||
    error instanceof NotForcedError ||
    error instanceof RestoreMismatchError;
  if (isSelfExplanatory) return error.message;

  const needsMemberName = [
    ExcludedError,
    DataDifferError,
    UnsupportedFeatureError,
    LogFault,
    EngineFault,
    DataDirError,
  ].some((kind) => error instanceof kind);
  if (needsMemberName) return `${data.name}: ${error.message}`;

  return error.stack ?? error.message;
}

/** @returns undefined unless the error is about a damaged, missing or misplaced log or store. */
export function findRemedy(error: unknown): string | undefined {
  if (!(error instanceof LogFault || error instanceof EngineFault)) return undefined;
  const { kind } = error.failure;
  if (kind === "noSpace" || kind === "noEngine") return undefined;

  const remedy = error instanceof LogFault ? remedies.log : remedies.store;
  if (kind === "io") return `check the disk and the file's permissions, or ${remedy}`;
  return kind === "formatVersion" ? `use a newer version, or ${remedy}` : remedy;
}
