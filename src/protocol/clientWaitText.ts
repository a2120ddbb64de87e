// What a member waits for before it serves clients. `doctor` reads it from the health checks.

const start = "serving no clients until ";
const converted = "converted from etcd";

/** Except for `seed`, the keys are the steps of member/initialCatchUp.ts. */
export const clientWaitTexts = {
  replay: `${start}it has applied its own log`,
  conversion: `${start}it has caught up with a leader that is ${converted}`,
  repair: `${start}a leader has repaired its store`,
  join: `${start}it has received the cluster's data from a leader`,
  seed: `${start}the keys of --seed are written`,
} as const;

export const conversionQuorumText = (quorum: number, voters: number): string =>
  `${start}${quorum} of the ${voters} voters are ${converted} and running`;

export const isConversionWait = (reason: string): boolean => reason.includes(converted);

/** @param page the response to a readiness check. */
export const parseClientWait = (page: string): string | undefined =>
  new RegExp(`^\\[-\\]\\w+ failed: (${start}.*)$`, "m").exec(page)?.[1];
