// What the gateway's observation of an endpoint can report.
import type { ServerIds } from "../../client/connection/serverIdentity.ts";

export interface ListedMember {
  /** In hexadecimal. */
  readonly id: string;
  readonly name: string;
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/**
 * Both checks request the member list, and require a leader. A member responds to a local check
 * from its own state, and to a quorum check only after a majority has confirmed its leader.
 */
export type CheckKind = "local" | "quorum";

export type CheckResult =
  | { readonly outcome: "passed"; readonly term: number; readonly members: readonly ListedMember[] }
  /** The member itself says that it cannot serve. With a full disk, it may still complete reads. */
  | { readonly outcome: "rejected"; readonly reason: string; readonly servesReads?: boolean }
  /** A timeout, or an error of the whole cluster, such as overload. */
  | { readonly outcome: "inconclusive" };

export interface Disconnection {
  /**
   * - `unreachable`: no connection can be opened.
   * - `silent`: a connection opens, but nothing responds on it.
   * - `unobservable`: the member may serve others, but rejects the gateway's certificate or user.
   */
  readonly kind: "unreachable" | "silent" | "unobservable";
  readonly reason: string;
}

/** The events of one endpoint. */
export type Observation =
  /** A new connection is open. The checks on an earlier one get no result. */
  | { readonly event: "identified"; readonly ids: ServerIds }
  /** Without a cause, the next attempt to connect has not ended yet. */
  | { readonly event: "disconnected"; readonly cause?: Disconnection }
  /** The client's channel counts the member as silent. */
  | { readonly event: "silent" }
  | { readonly event: "checked"; readonly kind: CheckKind; readonly result: CheckResult }
  /** The list of a member without a leader, which may be out of date. */
  | { readonly event: "listed"; readonly members: readonly ListedMember[] };
