// The first start of a cluster in this process, from spawning its threads until it accepts writes.

import { disableFastApiCalls } from "../base/fastApiCalls.ts";
import { StartError } from "../base/startError.ts";
import { openFilesMax } from "../base/system.ts";
import { Client } from "../client/client.ts";
import { retryTransient } from "../client/connection/retry.ts";
import { majorityOf } from "../raft/quorum.ts";
import { checkOpenFiles } from "../server/host/openFiles.ts";
import { memberDirectory } from "../storage/directory/dataDir.ts";
import type { ClusterOptions } from "./clusterOptions.ts";
import { chooseEngine, openDataLocation } from "./dataLocation.ts";
import type { MemberGroup } from "./memberGroup.ts";

export async function startMembers(group: MemberGroup, options: ClusterOptions): Promise<void> {
  const { supervisors, seed, log } = group;
  const { dataDir, storeEngine, walDir } = options;
  const usesSockets = options.transport === "ws";
  checkOpenFiles(supervisors.length, openFilesMax(), usesSockets);

  disableFastApiCalls();
  for (const supervisor of supervisors) supervisor.spawn();
  await group.until(() => supervisors.every(({ state }) => state === "bound"));

  const engine =
    dataDir === undefined ? undefined : await chooseEngine(dataDir, storeEngine, supervisors[0]);
  const location = await openDataLocation(seed, dataDir, {
    engine,
    ...(walDir && { logDirectoryOf: (id) => memberDirectory(walDir, id) }),
    log,
  });
  await group.bootAll(location);
  await untilMajorityServes(group);

  if (usesSockets) await untilConnected(group);

  // All logs are known, so the best candidate need not wait for an election timeout.
  group.newestLogOwner?.post({ kind: "campaign" });
  await untilLeaderCommits(group);
  if (group.isNew) await untilAllServeClients(group);
  group.markReady();
}

/**
 * Without this wait, a member that a test partitions at once could not serve serializable reads.
 */
function untilAllServeClients(group: MemberGroup): Promise<void> {
  const { supervisors } = group;
  return group.until(
    () => supervisors.every((one) => one.state !== "serving" || one.servesClients),
    [],
  );
}

async function untilMajorityServes(group: MemberGroup): Promise<void> {
  const { supervisors } = group;
  const serving = (): number => supervisors.filter(({ state }) => state === "serving").length;
  await group.until(() => serving() + group.failures.length >= supervisors.length, []);
  if (serving() >= majorityOf(supervisors.length)) return;
  throw new StartError(group.failures[0] ?? "a majority of the members failed to start");
}

/** Frames that are sent earlier would be dropped, and the election would wait for its timeout. */
function untilConnected(group: MemberGroup): Promise<void> {
  return group.until(() => {
    const serving = group.supervisors.filter(({ state }) => state === "serving");
    return serving.every((a) => serving.every((b) => a === b || a.connectedPeers.has(b.id)));
  }, []);
}

/**
 * Waits for a linearizable read, which proves that the leader has committed an entry of its term.
 * It asks for the list of members, since reading a key would count as a user's read, and might be
 * logged as slow.
 */
async function untilLeaderCommits(group: MemberGroup): Promise<void> {
  await group.until(() => group.supervisors.some(({ role }) => role === "leader"), []);

  const client = new Client(group.clients.connect("owner"));
  const reading = new AbortController();
  const { signal } = reading;
  let hasResponded = false;
  const read = retryTransient(() => client.memberList({ signal }), signal).finally(() => {
    hasResponded = true;
    group.wake();
  });
  try {
    await Promise.all([read, group.until(() => hasResponded, [])]);
  } finally {
    reading.abort();
    client.close();
  }
}
