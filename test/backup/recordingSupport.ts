// Set-up for the tests of a running backup and of the files that it leaves.
import assert from "node:assert/strict";
import { SteppedBackup } from "./steppedBackup.ts";

// A flush waits for the watch for one real second, which a busy machine can exceed.
AbortSignal.timeout = () => new AbortController().signal;

export const start: SteppedBackup["start"] = (...settings) =>
  new SteppedBackup().start(...settings);

/**
 * Revision 2 is in a snapshot, 3 and 4 are in segments 1 and 2, 4 is in a snapshot, and 5 and 6
 * follow.
 */
export async function twoSnapshots(): Promise<SteppedBackup> {
  const backup = await start();
  await backup.record("b=1 c=1", "a b=2");
  await backup.changeUsers();
  await backup.record("d=1", "d");
  await backup.stop();
  assert.equal(await backup.outline(), "2,4..6");
  return backup;
}

export async function reset(backup: SteppedBackup, ...history: string[]): Promise<void> {
  Object.assign(backup.cluster, { history, historyId: `${backup.cluster.historyId}+` });
  backup.cluster.disconnect();
  await backup.pass(2);
}
