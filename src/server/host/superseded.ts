// Keeps a member of `init` or `join` stopped after another history has superseded its own.
// Otherwise, a restart policy would let the former members accept writes whenever the member that
// replaced them is down.

import { errorMessage } from "../../base/builtins.ts";
import type { Log } from "../../base/ports.ts";
import { ExcludedError } from "../../member/agreement/handshakes.ts";
import { otherClusterText } from "../../protocol/agreementText.ts";
import {
  recordSuperseded,
  supersededBy,
  supersededFileIn,
} from "../../storage/directory/supersededFile.ts";

const supersededError = (directory: string, peer: string): ExcludedError =>
  new ExcludedError("otherCluster", peer, otherClusterText(peer, supersededFileIn(directory)));

/** @throws {ExcludedError} if the member was superseded before this start. */
export function checkNotSuperseded(directory: string): void {
  const peer = supersededBy(directory);
  if (peer !== undefined) throw supersededError(directory, peer);
}

/** Records that the member was superseded, if the error says so. Returns the error to report. */
export function rememberIfSuperseded(error: unknown, directory: string, log: Log): unknown {
  if (!(error instanceof ExcludedError) || error.reason !== "otherCluster") return error;

  try {
    recordSuperseded(directory, error.peer);
    return supersededError(directory, error.peer);
  } catch (cause) {
    log.error("failed to record that this member must not restart", { why: errorMessage(cause) });
    return error;
  }
}
