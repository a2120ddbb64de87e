// Records why the next turn was requested. Most turns only pass on Raft's messages and log writes.
// They, and the tick after them, need not visit the other components.
import type { MemberPorts } from "../ports.ts";

export class TurnRequests {
  /** Whether the next turn must visit all components. Setting it requests no turn. */
  isFullTurnDue = true;
  /** Whether the next tick must visit all components, because one may have started a timeout. */
  isFullTickDue = true;
  /** The ticks since the start, including those that visited no component. */
  tickCount = 0;
  lastTickMs = Number.NEGATIVE_INFINITY;

  /** The owner's ports, whose requests lead to a full turn and a full tick. */
  readonly ports: MemberPorts;
  /** Requests for work that concerns only proposals, Raft and its log. */
  readonly raftOnly: Pick<MemberPorts, "requestTurn" | "requestTurnIn">;

  constructor(owner: MemberPorts) {
    const { requestTurn, requestTurnIn } = owner;
    this.raftOnly = owner;
    this.ports = {
      ...owner,
      requestTurn: () => {
        this.isFullTurnDue = true;
        this.isFullTickDue = true;
        requestTurn();
      },
      // If another turn comes first, the component repeats its request in it.
      ...(requestTurnIn && {
        requestTurnIn: (ms: number) => {
          this.isFullTurnDue = true;
          requestTurnIn(ms);
        },
      }),
    };
  }
}
