// Writes the batches of a force to the store, and waits for disk space if they do not fit.

import { setTimeout as sleep } from "node:timers/promises";
import { isError } from "../../base/builtins.ts";
import type { OnProgress } from "../../base/ports.ts";
import { StartError } from "../../base/startError.ts";
import {
  type LoadedState,
  type LocalPorts,
  type MemberConfig,
  runForce,
  shortenLogForForce,
} from "../../member/boot.ts";
import { suspendForce } from "../../member/membership/suspendedForce.ts";
import { type EngineBatch, isOutOfSpace } from "../../storage/engine.ts";
import { writeBatch } from "../../storage/engineBatch.ts";
import type { StoreBackend } from "../../storage/storeBackend.ts";
import type { RaftLog } from "../../storage/wal/log.ts";
import type { Lifecycle } from "./lifecycle.ts";

const retryMs = 500;

/**
 * Runs `runForce`. On a full disk it suspends the force, and restarts the member once there is
 * space.
 *
 * @returns the log with which the member must be booted, unless the thread has begun to end.
 */
export async function writeForce(
  config: MemberConfig,
  ports: LocalPorts,
  loaded: LoadedState,
  { lifecycle, onApplied }: { readonly lifecycle: Lifecycle; readonly onApplied: OnProgress },
): Promise<RaftLog> {
  const { backend, raftLog, log } = ports;
  for (const batch of runForce(config, ports, loaded)) {
    onApplied(loaded.state.current.applied, raftLog.lastIndex());
    let isWritten = await tryWrite(backend, batch);

    if (!isWritten && (await syncStore(backend)) && !lifecycle.isEnding) {
      shortenLogForForce(config, ports, loaded);
      isWritten = await tryWrite(backend, batch);
    }
    if (lifecycle.isEnding) break;
    if (isWritten) continue;

    const fullLog = suspendForce(raftLog, loaded.state);
    log.warn("no space left on the disk to complete the force: serving reads until there is space");
    restartOnceWritten(backend, batch, lifecycle).catch(lifecycle.crash);
    return fullLog;
  }
  return raftLog;
}

/** Only a write can tell whether there is space. This batch has no changes of the running member. */
async function restartOnceWritten(
  backend: StoreBackend,
  batch: EngineBatch,
  lifecycle: Lifecycle,
): Promise<void> {
  do {
    await sleep(retryMs, undefined, { ref: false });
    if (lifecycle.isEnding) return;
  } while (!(await tryWrite(backend, batch)));

  const reason = new StartError("disk space is available again: restarting to complete the force");
  lifecycle.fail(reason, { permanent: false });
}

/** @returns false if the disk is full. */
async function tryWrite({ engine }: StoreBackend, batch: EngineBatch): Promise<boolean> {
  try {
    await writeBatch(engine, batch);
    return true;
  } catch (error) {
    if (isError(error) && isOutOfSpace(error)) return false;
    throw error;
  }
}

function syncStore(backend: StoreBackend): Promise<boolean> {
  return new Promise((resolve) => (backend.sync ? backend.sync(resolve) : resolve(false)));
}
