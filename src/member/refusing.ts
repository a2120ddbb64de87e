// Refuses all reads of a member whose disk has lost acknowledged entries.
import { errNoLeader } from "../base/errors.ts";
import type { StateReader } from "./service.ts";

export function refusing({ revision }: StateReader): StateReader {
  const refuse = (): never => {
    throw errNoLeader;
  };
  const reads = { range: refuse, beginRange: refuse, beginTxn: refuse, step: refuse };
  return { revision, ...reads, hasLongCompares: () => false };
}
