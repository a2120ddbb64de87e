// Computes the ids of clusters and members as etcd does (src/docs/reference/semantics.md, IDs).
import { createHash } from "node:crypto";
import { MemberId } from "../base/brand.ts";

export interface MemberSeed {
  readonly name: string;
  readonly id: MemberId;
  readonly peerUrls: readonly string[];
  /** Whether it was added to a running cluster. */
  readonly joined?: boolean;
  /** Whether it was removed from the cluster. */
  readonly removed?: boolean;
}

export interface ClusterSeed {
  readonly clusterId: bigint;
  readonly members: readonly MemberSeed[];
}

/** The peer URL of a member that shares its process with the others. */
export const formatLocalPeerUrl = (name: string): string => `inproc://${name}`;

/** @returns the member's name, or undefined if `Cluster` gives no member such a URL. */
export const parseLocalPeerUrl = (url: string): string | undefined =>
  /^inproc:\/\/(m\d+)$/.exec(url)?.[1];

/**
 * Creates the members m1, m2, ... of one process. With either transport, their peer URLs are
 * `inproc://NAME`.
 *
 * @param token distinguishes this cluster from others with the same names.
 */
export function seedCluster(memberCount: number, token: string): ClusterSeed {
  const names = Array.from({ length: memberCount }, (_, i) => `m${i + 1}`);
  return seedMembers(
    names.map((name) => ({ name, peerUrls: [formatLocalPeerUrl(name)] })),
    token,
  );
}

/** Computes the IDs of members from their peer URLs. They may run in any number of processes. */
export function seedMembers(
  members: readonly Omit<MemberSeed, "id">[],
  token: string,
): ClusterSeed {
  const seeds = members.map(({ name, peerUrls }) => ({
    name,
    id: memberId(peerUrls, token),
    peerUrls,
  }));
  return { clusterId: clusterId(seeds.map((seed) => seed.id)), members: seeds };
}

/**
 * Returns the token for members that begin with existing data. Members with different data get
 * different IDs, and so never form one cluster.
 */
export const tokenFor = (token: string, begunWith: string | undefined): string =>
  begunWith === undefined ? token : `${token}/${begunWith}`;

/** Rebuilds the seed of a cluster in one process from the marker of its data directory. */
export function seedFromMarker(marker: {
  readonly clusterId: bigint;
  readonly members: readonly Omit<MemberSeed, "peerUrls">[];
}): ClusterSeed {
  const members = marker.members.map((member) => ({
    ...member,
    peerUrls: [formatLocalPeerUrl(member.name)],
  }));
  return { clusterId: marker.clusterId, members };
}

/**
 * Whether the directory contains all members of the cluster. Otherwise it belongs to a single
 * member, and the others run elsewhere.
 */
export function hasAllInitialMembers({ clusterId: id, members }: ClusterSeed): boolean {
  return id === clusterId(members.filter(({ joined }) => !joined).map((member) => member.id));
}

/** Returns the first 8 bytes of the SHA-1 of the sorted peer URLs and the token. */
export function memberId(peerUrls: readonly string[], token: string): MemberId {
  const hash = createHash("sha1");
  hash.update([...peerUrls].sort().join(""));
  hash.update(token);
  return MemberId(hash.digest().readBigUInt64BE(0));
}

/** Returns the first 8 bytes of the SHA-1 of the ascending IDs, each as 8 big-endian bytes. */
export function clusterId(ids: readonly MemberId[]): bigint {
  const hash = createHash("sha1");
  const bytes = Buffer.alloc(8);
  for (const id of [...ids].sort((a, b) => Number(a - b))) {
    bytes.writeBigUInt64BE(id);
    hash.update(bytes);
  }
  return hash.digest().readBigUInt64BE(0);
}
