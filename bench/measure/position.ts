// A member's role and progress, from its status.
import type { Caller } from "../load/caller.ts";
import { callMethod, paths } from "../load/requests.ts";

export interface Position {
  readonly id: bigint;
  readonly leads: boolean;
  readonly term: number;
  readonly applied: number;
}

export async function fetchPosition(caller: Caller): Promise<Position> {
  const status = await callMethod(caller, paths.status);
  const id = status.part("header")?.id("member_id") ?? 0n;
  return {
    id,
    leads: status.id("leader") === id,
    term: status.number("raftTerm"),
    applied: status.number("raftAppliedIndex"),
  };
}
