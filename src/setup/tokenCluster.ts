// Checks that a data directory which already has a member belongs to the cluster of a join token.
// The CA cannot decide this, because restores and drills keep it (docs/internals/enrollment.md).
//
// The directory must have the token's cluster ID, and must have had its history ID. If either lacks
// the IDs, `join` asks the token's members, and restarts the member if none responds. An empty host
// joins only the cluster with the token's cluster ID.
import { StartError } from "../base/startError.ts";
import { fieldsOf, type Json, listOf } from "../pki/protocol.ts";
import { hashSecret, parseRecords, TokenStore } from "../pki/tokenStore.ts";
import { type ClusterIds, idsIn, idsText } from "../protocol/clusterIds.ts";
import type { JoinToken } from "./joinToken.ts";
import type { LocalMember } from "./localMember.ts";
import { send } from "./request.ts";

/** A restart must not wait long for members that are down. */
const responseMsMax = 3_000;

interface Owner {
  readonly clusterId: string;
  readonly memberId: string | undefined;
  /** The history IDs that the member has had. The list is empty if they are unknown. */
  readonly historyIds: readonly string[];
}

/** What the member at one of the token's URLs reports. */
interface Report {
  readonly ids: ClusterIds;
  readonly listsOwner: boolean;
  readonly hasToken: boolean;
}

/**
 * Changes nothing, and needs no other member.
 * @throws {StartError} if the directory has the data of another cluster.
 */
export async function checkTokenCluster(local: LocalMember, token: JoinToken): Promise<void> {
  if (!local.pki.hasHadAuthority(token.fingerprint)) throw mismatch(local, "their CAs differ");
  const owner = await readOwner(local);
  if (owner === undefined) return;

  const { cluster } = token;
  const idsDiffer = cluster !== undefined && !mayBelongTo(owner, cluster);
  const localTokens = new TokenStore(local.pki.file("tokens.json"));
  const hasTokenRecord = localTokens.find(token.secret) !== undefined;
  const bothHaveHistoryId = cluster?.historyId !== undefined && owner.historyIds.length > 0;

  // IDs that do not differ are no proof if one side lacks the history ID, which a force changes.
  const isSameCluster = !idsDiffer && (hasTokenRecord || bothHaveHistoryId);
  if (isSameCluster) return;

  const asked = token.urls.map((url) => fetchReport(url, { local, token, owner }).catch(() => []));
  const reports = (await Promise.all(asked)).flat();
  if (reports.some(({ listsOwner }) => listsOwner)) return;

  const otherCluster = idsDiffer ? cluster : reports.find(({ hasToken }) => hasToken)?.ids;
  if (otherCluster === undefined) return;
  const own = idsText({ clusterId: owner.clusterId, historyId: owner.historyIds.at(-1) });
  const other = idsText(otherCluster);
  throw mismatch(local, `it has a member of ${own}, and the token is for ${other}`);
}

const mismatch = ({ dataDir }: LocalMember, reason: string): StartError =>
  new StartError(
    `${dataDir} belongs to a different cluster than the token: ${reason}. To join the token's cluster, stop this member, empty the directory by moving all of its contents elsewhere, and repeat the command. If the token is obsolete, restart this member without it`,
  );

async function readOwner(local: LocalMember): Promise<Owner | undefined> {
  const found = await local.inspect();
  if (found.kind !== "ours") return undefined;
  const { clusterId, members } = found.marker;
  // Until restored data has been started, the record describes the data that it replaced.
  const { historyIds = [] } = (await local.phase()) === "restored" ? {} : await local.record();
  return { clusterId: clusterId.toString(16), memberId: members[0]?.id.toString(16), historyIds };
}

const mayBelongTo = (owner: Owner, { clusterId, historyId }: ClusterIds): boolean =>
  clusterId === owner.clusterId &&
  (!historyId || owner.historyIds.length === 0 || owner.historyIds.includes(historyId));

async function fetchReport(
  url: string,
  { local, token, owner }: { local: LocalMember; token: JoinToken; owner: Owner },
): Promise<Report> {
  const target = { ...local.target(url), timeoutMs: responseMsMax };
  const listsOwner = (listed: Json): boolean =>
    mayBelongTo(owner, idsIn(listed)) &&
    listOf(listed.members).some((member) => fieldsOf(member).id === owner.memberId);

  let listed = await send(target, "members");
  let hasToken = false;
  if (!listsOwner(listed)) {
    // This needs a quorum, so the member list that follows it is current.
    const records = parseRecords((await send(target, "token-list")).tokens) ?? [];
    hasToken = records.some(({ hash }) => hash === hashSecret(token.secret));
    listed = await send(target, "members");
  }
  return { ids: idsIn(listed), listsOwner: listsOwner(listed), hasToken };
}
