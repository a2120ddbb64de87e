// Checks before a command, in etcd's order: corrupt cluster, quota, permissions. Each gate only
// uses replicated state, so all members decide alike.
import type { LeaseId } from "../../base/brand.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { IncrementRequest } from "../../protocol/proto/counterCodec.ts";
import type {
  CompactionRequest,
  DeleteRangeRequest,
  PutRequest,
  TxnRequest,
} from "../../protocol/proto/kv.ts";
import type { LeaseGrantRequest } from "../../protocol/proto/lease.ts";

/** A command from the log. */
export type Command =
  | { readonly kind: "put"; readonly request: PutRequest }
  | { readonly kind: "deleteRange"; readonly request: DeleteRangeRequest }
  | { readonly kind: "txn"; readonly request: TxnRequest }
  | { readonly kind: "increment"; readonly request: IncrementRequest }
  | { readonly kind: "compact"; readonly request: CompactionRequest }
  | { readonly kind: "leaseGrant"; readonly request: LeaseGrantRequest }
  | { readonly kind: "leaseRevoke"; readonly id: LeaseId }
  /** A query changes nothing. */
  | { readonly kind: "alarm"; readonly isReadOnly: boolean };

export interface Gate {
  /** @returns the reason for rejecting the command; undefined if it may run. */
  rejection(command: Command): EtcdError | undefined;
}

export interface Gates {
  readonly corrupt?: Gate;
  readonly quota?: Gate;
  readonly permission?: Gate;
}

/** Returns the gates that are set, in the order in which they are checked. */
export function orderedGates(gates: Gates): readonly Gate[] {
  return [gates.corrupt, gates.quota, gates.permission].filter((gate) => gate !== undefined);
}

export function firstRejection(gates: readonly Gate[], command: Command): EtcdError | undefined {
  for (const gate of gates) {
    const error = gate.rejection(command);
    if (error !== undefined) return error;
  }
  return undefined;
}
