// Events that a member receives from outside. Clients' requests come through MemberService instead.
import type { MemberId } from "../base/brand.ts";

export type MemberEvent =
  /** One tick of time has passed. */
  | { readonly kind: "tick" }
  /** The clock was moved. End everything that has expired, but do not affect raft. */
  | { readonly kind: "timePassed" }
  /** A frame from a peer. The member takes ownership of the bytes. */
  | { readonly kind: "frame"; readonly from: MemberId; readonly bytes: Uint8Array }
  /** A connection to the peer opened. Its frames follow this event. */
  | { readonly kind: "peerConnected"; readonly peer: MemberId }
  /** A connection to the peer closed, so frames may have been lost. */
  | { readonly kind: "peerDisconnected"; readonly peer: MemberId }
  /** The peer's process or thread appears to have exited. */
  | { readonly kind: "peerExited"; readonly peer: MemberId }
  /** Campaign now, without waiting for the election timeout; for the start of a whole cluster. */
  | { readonly kind: "campaign" }
  /** Take no more steps and reject all waiting and new requests. */
  | { readonly kind: "stop" };

/** Times in ticks of `tickMs`. */
export interface MemberTiming {
  /** The length of a tick, in milliseconds. */
  readonly tickMs: number;
  /** The number of ticks without a message from the leader before an election can begin. */
  readonly electionTicks: number;
  /** The number of ticks between the leader's heartbeats. */
  readonly heartbeatTicks: number;
}

/** etcd's defaults: a heartbeat every 100 ms, an election after 1 to 2 s of silence. */
export const defaultTiming: MemberTiming = { tickMs: 100, electionTicks: 10, heartbeatTicks: 1 };

/**
 * How often a request may be repeated because a connection opened or closed, which happens up to
 * three times in an interruption. Later repetitions wait for a timer, since the request itself may
 * make a proxy close the connection.
 */
export const linkRepeatsMax = 9;

/** Every component gets a tick at least this often, and at least once per election timeout. */
export const fullTickIntervalMsMax = 1_000;

/** Durations in milliseconds above which a request is slow. */
export interface SlowMs {
  /** Time for applying a command or for a read. */
  readonly apply: number;
  /** Time from the arrival of a command to its outcome. */
  readonly request: number;
}

/**
 * Longest wait of a client's request: 5 s and two election timeouts
 * (src/docs/reference/semantics.md, Timeouts).
 */
export function requestTicksMax(timing: MemberTiming): number {
  return Math.ceil(5_000 / timing.tickMs) + 2 * timing.electionTicks;
}
