// The two IDs that identify a cluster. A restore changes both, and --force-new-cluster the second.

/** Both are hexadecimal. A copy of a data directory has the same IDs as its original. */
export interface ClusterIds {
  readonly clusterId: string;
  /** The history ID is unknown until the cluster has had a quorum. */
  readonly historyId?: string | undefined;
}

/** @param listed the response to the operation `members`. */
export const idsIn = ({ clusterId, historyId }: Readonly<Record<string, unknown>>): ClusterIds => ({
  clusterId: `${clusterId}`,
  historyId: historyId?.toString(),
});

export const idsText = ({ clusterId, historyId }: ClusterIds): string =>
  historyId ? `cluster ${clusterId} with history ${historyId}` : `cluster ${clusterId}`;

/** An unknown history ID matches any other. */
export const differ = (a: ClusterIds, b: ClusterIds): boolean =>
  a.clusterId !== b.clusterId || (a.historyId ?? b.historyId) !== (b.historyId ?? a.historyId);
