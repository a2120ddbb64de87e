// What a member that was converted from etcd waits for. Its health checks state it, and `doctor` reads them.

const start = "serving no clients until ";

export const quorumWaitText = (quorum: number, voters: number): string =>
  `${start}${quorum} of the ${voters} voters are converted from etcd and running`;

export const leaderWaitText = `${start}it has caught up with a leader that is converted from etcd`;

/** @param page the response to a readiness check. */
export const conversionWaitIn = (page: string): string | undefined =>
  new RegExp(`^\\[-\\]\\w+ failed: (${start}.*converted from etcd.*)$`, "m").exec(page)?.[1];
