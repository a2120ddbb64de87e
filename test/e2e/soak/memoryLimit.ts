// Decides how the members' memory is limited on this machine, and measures what they use.
import { readFileSync } from "node:fs";
import { ownControlGroups } from "../../../bench/conditions/controlGroups.ts";
import { Unavailable } from "../../../bench/conditions/unavailable.ts";

export const mebibyte = 2 ** 20;
export const budgets = { "256MiB": 256 * mebibyte, "4GiB": 4096 * mebibyte } as const;
export type BudgetName = keyof typeof budgets;

export interface MemoryLimit {
  readonly bytes: number;
  /** Whether a control group enforces it. Otherwise the members only get it as their budget. */
  readonly isEnforced: boolean;
  readonly description: string;
}

export function memoryLimitOf(name: BudgetName): MemoryLimit {
  const bytes = budgets[name];
  try {
    const groups = ownControlGroups();
    groups.create({ memoryBytes: bytes })[Symbol.dispose]();
    const description = `${name} per member, enforced by cgroup v${groups.memoryVersion}`;
    return { bytes, isEnforced: true, description };
  } catch (error) {
    if (!(error instanceof Unavailable)) throw error;
    const description = `${name} per member, set by --memory-budget-bytes and not enforced (${error.message})`;
    return { bytes, isEnforced: false, description };
  }
}

/**
 * Bytes in the queues of all TCP sockets, by local port. cgroup v2 charges them, but v1 does not.
 */
export function socketBytesByPort(): ReadonlyMap<number, number> {
  const bytes = new Map<number, number>();
  // The fields are the local port, the state (established) and the lengths of both queues.
  const socket = /^ *\d+: \w+:(\w+) \S+ 01 (\w+):(\w+)/gm;
  for (const match of readFileSync("/proc/net/tcp", "latin1").matchAll(socket)) {
    const [port = 0, unsent = 0, unread = 0] = match
      .slice(1)
      .map((hex) => Number.parseInt(hex, 16));
    bytes.set(port, (bytes.get(port) ?? 0) + unsent + unread);
  }
  return bytes;
}
