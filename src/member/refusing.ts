// Refuses all reads of a member whose disk has lost acknowledged entries.
import { errNoLeader } from "../base/errors.ts";
import type { StateReader } from "./service.ts";

export function refusing({ revision }: StateReader): StateReader {
  const refuse = (): never => {
    throw errNoLeader;
  };
  const ranges = { range: refuse, beginRange: refuse, stepRange: refuse };
  const stream = { beginStream: refuse, stepStream: refuse };
  const compares = { hasLongCompares: () => false, stepCompares: refuse };
  return { revision, ...ranges, ...stream, ...compares, beginTxn: refuse, stepTxn: refuse };
}
