// The linearizable reads of a member whose rows are all in memory.

import { Reads } from "../../../src/member/reads/reads.ts";
import { RowFetches } from "../../../src/member/reads/rowFetches.ts";

export const newReads = (options: Partial<ConstructorParameters<typeof Reads>[0]> = {}): Reads =>
  new Reads({
    fetches: new RowFetches(() => ({
      hasWanted: false,
      takeWanted: () => undefined,
      fetch: () => {},
    })),
    requestTurn: () => {},
    incarnation: 0,
    waitTicksMax: 70,
    retryTicks: 5,
    nowMs: () => 0,
    requestReadIndex: () => {},
    ...options,
  });
