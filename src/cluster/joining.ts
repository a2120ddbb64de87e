// Determines the identity of a member process. An existing data directory decides, whatever the
// flags say. With a new directory, the member is one of the initial members according to its flags,
// or was added to a running cluster, which then provides its id.
import { parseHexId } from "../base/brand.ts";
import { StartError } from "../base/startError.ts";
import { shellWord } from "../base/text/shellWord.ts";
import { linkUrl } from "../net/address.ts";
import { fieldsOf, listOf } from "../pki/protocol.ts";
import { fetchMembers } from "../server/peers/fetchMembers.ts";
import { outgoingHint } from "../server/rejections/setupHints.ts";
import type { PeerTls } from "../server/tls/peerTls.ts";
import { inspectDataDir } from "../storage/directory/dataDir.ts";
import type { DataMarker } from "../storage/directory/markerFile.ts";
import { type ClusterSeed, type MemberSeed, seedMembers, tokenFor } from "./identity.ts";

export interface WantedMember {
  readonly name: string;
  /** URLs at which other members reach it. */
  readonly peerUrls: readonly string[];
  /** All initial members including `name`; may be empty if the data directory is in use. */
  readonly members: readonly Omit<MemberSeed, "id">[];
  readonly token: string;
  readonly dataDir: string;
  readonly initialState: "new" | "existing";
  /** The TLS settings for peers with https URLs. */
  readonly tls?: PeerTls;
}

export interface PlannedMember {
  readonly seed: ClusterSeed;
  readonly self: MemberSeed;
  /** One line about a contradiction between directory and flags. */
  readonly warning?: string;
}

/**
 * @throws {StartError} if the cluster does not know this member, or knows it with other data.
 * @throws {DataDirError} if the directory cannot be used.
 */
export async function planMember(wanted: WantedMember): Promise<PlannedMember> {
  const found = await inspectDataDir(wanted.dataDir);
  if (found.kind === "ours") return planRestart(wanted, found.marker);
  return wanted.initialState === "existing" ? planJoin(wanted) : planBootstrap(wanted);
}

/**
 * Plans a restart. The member's store knows the others, unless it has never reached a leader.
 */
function planRestart(wanted: WantedMember, marker: DataMarker): PlannedMember {
  const { clusterId, members, peers, begunWith } = marker;
  const { name, dataDir, peerUrls } = wanted;
  const [own, another] = members.filter(({ removed }) => removed !== true);
  if (own === undefined || another !== undefined) {
    const names = members.map((member) => member.name).join(", ");
    throw new StartError(
      `${dataDir} holds the members ${names}: start them with quorlet dev --data-dir ${shellWord(dataDir)}`,
    );
  }

  const self = { ...own, name, peerUrls };
  const configured = seedMembers(wanted.members, tokenFor(wanted.token, begunWith));
  const matchesFlags =
    configured.clusterId === clusterId || own.joined === true || configured.members.length === 0;
  // Directories of release 0.1.0 do not contain the other members.
  const known = peers ?? (configured.clusterId === clusterId ? configured.members : []);
  const others = known.filter(({ id }) => id !== own.id);

  return {
    seed: { clusterId, members: [...others, self] },
    self,
    ...(!matchesFlags && {
      warning: `${dataDir} determines the identity of this member: --initial-cluster and its token contradict it and are ignored`,
    }),
  };
}

/** Plans the first start of one of the initial members. */
function planBootstrap({ name, members, token }: WantedMember): PlannedMember {
  const seed = seedMembers(members, token);
  const self = seed.members.find((member) => member.name === name);
  if (self === undefined) throw new StartError(`--initial-cluster must include the member ${name}`);
  return { seed, self };
}

/** Plans the first start of a member that was added to a running cluster. */
async function planJoin(wanted: WantedMember): Promise<PlannedMember> {
  const { name, peerUrls: urls } = wanted;
  const own = urls.map(linkUrl);
  const others = wanted.members.filter((member) => member.name !== name);
  // Stock clients add members only with http URLs; for a link, http and ws are the same.
  const isOwn = (url: string): boolean => own.includes(linkUrl(url));
  const selfIn = (seed: ClusterSeed) => seed.members.find(({ peerUrls }) => peerUrls.some(isOwn));

  const running = await queryPeers(
    others.flatMap(({ peerUrls }) => peerUrls),
    { tls: wanted.tls, isBest: (seed) => selfIn(seed) !== undefined },
  );
  const self = selfIn(running);
  if (self === undefined) {
    throw new StartError(
      `the cluster has no member with peer URL ${urls.join()}: add the member first, then start it`,
    );
  }
  if (self.name !== "") {
    throw new StartError(
      `member ${self.id.toString(16)} has already been bootstrapped, and this data directory is empty: remove it from the cluster and add it again`,
    );
  }

  return { seed: running, self: { ...self, name, joined: true } };
}

/**
 * Returns the first response that satisfies `isBest`, or else the first of all. A member that lags
 * may not know the new one yet.
 * @throws {StartError} with the error of each URL if none responds.
 */
async function queryPeers(
  urls: readonly string[],
  { tls, isBest }: { tls: PeerTls | undefined; isBest: (seed: ClusterSeed) => boolean },
): Promise<ClusterSeed> {
  const responses = urls.map(async (url) => {
    const members = parseMembers(JSON.parse(await fetchMembers(url, tls)));
    return members ?? Promise.reject(new Error(`${url} returned no member list`));
  });
  const best = responses.map(async (response) => {
    const seed = await response;
    return isBest(seed) ? seed : Promise.reject(new Error("the member list may be outdated"));
  });

  return Promise.any(best)
    .catch(() => Promise.any(responses))
    .catch(({ errors }: AggregateError) => {
      const reasons = urls.map((url, at) => {
        const reason = `${errors[at].message || errors[at].code}`.trim();
        const { hint } = outgoingHint(url, reason);
        return hint ? `; ${url}: ${reason} (${hint})` : `; ${url}: ${reason}`;
      });
      throw new StartError(
        `no member of the initial cluster returned the list of members${reasons.join("")}`,
      );
    });
}

/** @returns undefined if `json` is not a valid response of a member. */
export function parseMembers(json: unknown): ClusterSeed | undefined {
  const clusterId = parseHexId(fieldsOf(json).clusterId);
  const members = listOf(fieldsOf(json).members).map(parseMember);
  if (clusterId === undefined || members.length === 0) return undefined;
  const known = members.filter((member) => member !== undefined);
  return known.length === members.length ? { clusterId, members: known } : undefined;
}

function parseMember(json: unknown): MemberSeed | undefined {
  const { id: hexId, name, peerUrls } = fieldsOf(json);
  const id = parseHexId(hexId);
  if (id === undefined || typeof name !== "string" || !Array.isArray(peerUrls)) return undefined;
  const urls = peerUrls.filter((url): url is string => typeof url === "string");
  return urls.length === peerUrls.length ? { id, name, peerUrls: urls } : undefined;
}
