// Decides what a signal for `lock` means for its job. A second signal often means to give up at
// once, so a process that has received the signal from its sender gets no other.

import { constants } from "node:os";
import type { ListedProcess } from "./processList.ts";
import type { Recipients, StopSignal } from "./signalWitnesses.ts";

type SignalTarget = Pick<ListedProcess, "groupId" | "ignoredSignals">;

export interface SignalFacts {
  readonly signal: StopSignal;
  readonly recipients: Recipients;
  /** Whether a signal of this kind has already stopped the job. */
  readonly isRepeated: boolean;
  /** Whether this process is to outlive its terminal. */
  readonly ignoresHangup: boolean;
  /** Undefined if the system lists no processes. */
  readonly ownGroupId: number | undefined;
  /** The job's first process. Undefined if it has exited, or is not listed. */
  readonly child: SignalTarget | undefined;
}

export interface SignalDecision {
  /** Unless it is "ignore", the job is being stopped, and all of its processes are awaited. */
  readonly action: "ignore" | "wait" | "passOn";
  /** Whether the sender has reached a process, or else the one that started it. */
  readonly hasReceived: (target: SignalTarget) => boolean;
}

export function decideSignal(facts: SignalFacts): SignalDecision {
  const { signal, recipients, child } = facts;
  const signalBit = 1 << (constants.signals[signal] - 1);
  const ignores = ({ ignoredSignals }: SignalTarget): boolean => (ignoredSignals & signalBit) !== 0;
  const isReached = (groupId: number | undefined): boolean =>
    recipients === "all" || (recipients === "group" && groupId === facts.ownGroupId);
  // A shell starts background commands with SIGINT ignored.
  const hasReceived = (target: SignalTarget): boolean =>
    isReached(target.groupId) && !ignores(target);

  // A program under nohup continues, and may later start processes that are to outlive it.
  if (child !== undefined && ignores(child)) return { action: "ignore", hasReceived };

  const isWithheld = facts.isRepeated || (signal === "SIGHUP" && facts.ignoresHangup);
  if (isWithheld && recipients === "self") return { action: "ignore", hasReceived };
  return { action: isWithheld || isReached(child?.groupId) ? "wait" : "passOn", hasReceived };
}
