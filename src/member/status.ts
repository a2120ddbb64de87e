// The state of a member, for status calls and metrics.
import type { RaftNode } from "../raft/node.ts";
import type { Engine } from "../storage/engine.ts";
import type { MemberStatus } from "./service.ts";

export function statusOf(
  raft: RaftNode,
  engine: Engine,
  {
    applied,
    revision,
    isLearner,
    dbQuotaBytes,
  }: Pick<MemberStatus, "applied" | "revision" | "isLearner" | "dbQuotaBytes">,
): MemberStatus {
  const { id, role, term, leader, commit } = raft.status();
  const size = engine.size();
  // List the fields: a spread here made the simulator a sixth slower.
  return {
    id,
    role,
    term,
    leader,
    commit,
    applied,
    revision,
    dbSizeBytes: size.allocatedBytes,
    dbSizeInUseBytes: size.inUseBytes,
    dbQuotaBytes,
    isLearner,
    isRepairing: raft.isRepairing,
  };
}
