// Checks that the other members can dial a tunnel before a stopped member moves to one. If none of
// them responds, the cluster still rejects the new URL later (server/enrollment/joinController.ts).

import type { MemberId } from "../base/brand.ts";
import { features } from "../base/features.ts";
import { StartError } from "../base/startError.ts";
import { fieldsOf, type Json, listOf } from "../server/enrollment/protocol.ts";
import type { MemberAttributes } from "../state/apply/memberRecord.ts";
import { Members } from "../state/apply/members.ts";
import { memberDirectory, stateDirectory, storeIn } from "../storage/directory/dataDir.ts";
import type { DataMarker } from "../storage/directory/markerFile.ts";
import type { Engine } from "../storage/engine.ts";
import type { LocalMember } from "./localMember.ts";
import { probe } from "./ownEntry.ts";
import { openStore } from "./stoppedDirectory.ts";

const { level, release } = features.tunnels;

export const tunnelsNeedUpgrade = (names: string): string =>
  `--tunnel requires Quorlet ${release} or later on all members, because earlier releases cannot dial a tunnel: upgrade ${names} first`;

/** @throws {StartError} with the members that run an earlier release. */
export async function checkTunnelSupport(local: LocalMember, marker: DataMarker): Promise<void> {
  const [own] = marker.members;
  if (own === undefined || (marker.featureLevel ?? 0) >= level) return;

  // The marker lists the members at the first start.
  const known = [...(await storedMembers(local, marker, own.id)), ...(marker.peers ?? [])];
  const urls = new Set(known.flatMap(({ id, peerUrls }) => (id === own.id ? [] : peerUrls)));
  const responses = await Promise.all([...urls].map((url) => probe(local, url)));

  const tooOld = responses
    .flatMap((one) => (one?.clusterId === marker.clusterId.toString(16) ? tooOldIn(one) : []))
    .filter(({ id }) => id !== own.id.toString(16));
  if (tooOld.length === 0) return;
  const names = new Set(tooOld.map(({ id, name }) => name || id));
  throw new StartError(tunnelsNeedUpgrade([...names].sort().join(", ")));
}

/** The members in the store, without later changes in the log. */
async function storedMembers(
  { dataDir }: LocalMember,
  { clusterId }: DataMarker,
  memberId: MemberId,
): Promise<readonly MemberAttributes[]> {
  let engine: Engine | undefined;
  try {
    const directory = storeIn(memberDirectory(stateDirectory(dataDir), memberId));
    engine = openStore(directory, { clusterId, memberId }, undefined);
    return [...Members.load(engine).all()];
  } catch {
    // The start of the member reports or repairs the fault.
    return [];
  } finally {
    await engine?.close();
  }
}

/** An earlier release reports no levels, not even its own. */
const tooOldIn = ({ members, memberId }: Json): readonly Json[] =>
  listOf(members)
    .map(fieldsOf)
    .filter((one) => Number(one.level ?? (one.id === memberId ? 0 : level)) < level);
