// Handles a container's volume that has another address, or that a removed member has left.
import { rename, rm } from "node:fs/promises";
import path from "node:path";
import { StartError } from "../../base/startError.ts";
import type { Json } from "../../pki/protocol.ts";
import { saveCommand } from "../../protocol/agreementText.ts";
import { differ, idsIn } from "../../protocol/clusterIds.ts";
import { inspectDataDir, nestedName } from "../../storage/directory/dataDir.ts";
import type { Container } from "./nextStep.ts";

/**
 * A volume under another address may be a copy, whose original is only restarting. The two cannot
 * be distinguished, so the operator must name the old address.
 *
 * @param wanted the peer URLs of this container.
 * @param moveFrom the value of --move-from.
 */
export async function checkNotMoved(
  { local, group }: Container,
  wanted: readonly string[],
  moveFrom: string,
): Promise<void> {
  const { peerUrls: stored, isMoving } = await local.record();
  if (stored === undefined || (await local.phase()) !== "member") return;

  const from = moveFrom.replace("{}", `${group.ordinal}`).toLowerCase();
  const [old = ""] = stored.map((url) => url.replace("https://", ""));
  if (stored.join() === wanted.join()) {
    // A release before 0.5.0 may have begun a move that nobody requested.
    if (!isMoving || from !== "") return;
    throw new StartError(
      `the member in ${local.dataDir} has not finished its move to ${old}. If the volume is a copy, delete it. Otherwise, pass --move-from with the old address`,
    );
  }

  const oldHost = old.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");
  if (from === old || from === oldHost) return;
  throw new StartError(
    `${local.dataDir} belongs to the member at ${stored.join()}, but this container is ${wanted.join()}. If the volume is a copy, delete it; --from-backup creates an independent cluster with the same keys and values. To move the member of the original cluster here, pass --move-from ${old}`,
  );
}

/**
 * Deletes what a removed member left, now that its cluster has shown a quorum. The record of the
 * removal is deleted last, so an interrupted call is repeated.
 */
export async function discardRemoved(
  { local, reporter }: Pick<Container, "local" | "reporter">,
  listed: Json,
): Promise<void> {
  const { dataDir } = local;
  await local.lock();

  const found = await inspectDataDir(dataDir);
  const discarded = path.join(local.pki.path, "discarded");
  if (found.kind === "ours") {
    const { historyId } = await local.record();
    if (differ({ clusterId: found.marker.clusterId.toString(16), historyId }, idsIn(listed))) {
      throw new StartError(
        `${dataDir} holds the data of a different cluster: to join the running one, save the data with ${saveCommand}, and then delete this volume`,
      );
    }
    reporter.info("Deleting the data of the member that was removed.");
    await rename(path.join(dataDir, nestedName), discarded);
  }

  await rm(discarded, { recursive: true, force: true });
  await rm(local.pki.file("member.json"));
}
