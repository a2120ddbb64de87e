// Checks the permissions of a caller against the current users and roles, with etcd's errors in
// etcd's order.

import type { LeaseId } from "../../base/brand.ts";
import { emptyBytes, toLatin1 } from "../../base/bytes.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import {
  type EtcdError,
  errAuthOldRevision,
  errInvalidAuthToken,
  errPermissionDenied,
  errUserEmpty,
} from "../../base/errors.ts";
import type { KeySpan } from "../../protocol/proto/auth.ts";
import type {
  DeleteRangeRequest,
  PutRequest,
  RequestOp,
  TxnRequest,
} from "../../protocol/proto/kv.ts";
import type { AuthState } from "./authState.ts";
import type { Caller } from "./caller.ts";
import { KeySet, spanToInterval } from "./keySet.ts";

export const anonymous: Caller = { user: "", authRevision: undefined };
/** The member's own commands need no permission. */
export const internalCaller: Caller = { user: "", authRevision: 0 };

type Right = "read" | "write";

/** Whether a set contains all keys of a lease; true if the lease is unknown. */
export type IsLeaseWithin = (id: LeaseId, keys: KeySet) => boolean;

const noKeys = KeySet.of([]);

export class Access {
  readonly #state: () => AuthState;
  readonly #caller: Caller;
  readonly #isLeaseWithin: IsLeaseWithin;

  constructor(state: () => AuthState, caller: Caller, isLeaseWithin: IsLeaseWithin) {
    this.#state = state;
    this.#caller = caller;
    this.#isLeaseWithin = isLeaseWithin;
  }

  /** The name is empty if the caller is not identified. */
  get userName(): string {
    return this.#caller.user;
  }

  /** Whether the caller may do everything. */
  get isOpen(): boolean {
    return !this.#state().isEnabled || this.#caller === internalCaller;
  }

  get rejection(): EtcdError | undefined {
    return this.isOpen ? undefined : (this.#caller.rejection ?? this.#revocation());
  }

  /** Rejects users without the role root. */
  root(): EtcdError | undefined {
    if (this.isOpen) return undefined;
    if (this.#caller.user === "") return this.#caller.rejection ?? errUserEmpty;
    const rights = this.#state().rightsOf(this.#caller.user);
    return rights?.isRoot ? this.#revocation() : errPermissionDenied;
  }

  /** Rejects callers who are not logged in. */
  anyUser(): EtcdError | undefined {
    if (this.isOpen) return undefined;
    if (this.#caller.user === "") return this.#caller.rejection ?? errUserEmpty;
    return this.#revocation();
  }

  /** Like `anyUser`, but also rejects a user who was deleted after the login. */
  existingUser(): EtcdError | undefined {
    if (this.isOpen || this.#state().users.has(this.#caller.user)) return this.rejection;
    return this.anyUser() ?? errInvalidAuthToken;
  }

  /**
   * All keys that the caller may read, in order.
   * @throws {EtcdError} if the caller is not identified, or its token is too old.
   */
  readable(): readonly Interval[] {
    const rejection = this.isOpen ? undefined : this.#credentialError();
    if (rejection !== undefined) throw rejection;
    if (this.root() === undefined) return [{ from: "", to: undefined }];
    return this.#state().rightsOf(this.#caller.user)?.read.intervals ?? [];
  }

  /** Allows the user itself and root. */
  user(name: string): EtcdError | undefined {
    return this.#caller.user === name && name !== "" ? this.rejection : this.root();
  }

  /** Allows users with this role and root. */
  role(name: string): EtcdError | undefined {
    const user = this.#state().users.get(this.#caller.user);
    return user?.roles.includes(name) ? this.rejection : this.root();
  }

  read(span: KeySpan): EtcdError | undefined {
    return this.isOpen ? undefined : this.#rejection(span, "read");
  }

  write(span: KeySpan): EtcdError | undefined {
    return this.isOpen ? undefined : this.#rejection(span, "write");
  }

  /** @param key in latin1. */
  writeKey(key: string): EtcdError | undefined {
    return this.isOpen ? undefined : this.#keyRejection(key, "write");
  }

  put({ key, lease, prevKv }: PutRequest): EtcdError | undefined {
    const span = { key, rangeEnd: emptyBytes };
    return this.write(span) ?? this.writeLease(lease) ?? (prevKv ? this.read(span) : undefined);
  }

  /** The response reveals the value, so it needs both permissions. */
  increment({ key }: { readonly key: Uint8Array }): EtcdError | undefined {
    const span = { key, rangeEnd: emptyBytes };
    return this.write(span) ?? this.read(span);
  }

  deleteRange(request: DeleteRangeRequest): EtcdError | undefined {
    return this.write(request) ?? (request.prevKv ? this.read(request) : undefined);
  }

  /** Checks both branches and all comparisons, since the response reveals their result. */
  txn({ compare, success, failure }: TxnRequest): EtcdError | undefined {
    return (
      firstRejection(compare, (one) => this.read(one)) ??
      firstRejection(success, (op) => this.#opRejection(op)) ??
      firstRejection(failure, (op) => this.#opRejection(op))
    );
  }

  /**
   * A caller needs write permission for all keys of a lease to revoke it, which deletes them, or to
   * renew it.
   */
  writeLease(id: LeaseId): EtcdError | undefined {
    return this.isOpen ? undefined : this.#leaseRejection(id, "write");
  }

  readLease(id: LeaseId): EtcdError | undefined {
    return this.isOpen ? undefined : this.#leaseRejection(id, "read");
  }

  /**
   * Returns the permission check for a running watch. It ignores the age of the caller's token, and
   * fails only when the permission is revoked or the password changes.
   */
  guard(): (interval: Interval) => EtcdError | undefined {
    return (interval) =>
      this.isOpen ? undefined : (this.#rangeError(interval, "read") ?? this.#revocation());
  }

  #opRejection(op: RequestOp): EtcdError | undefined {
    switch (op.kind) {
      case "range":
        return this.read(op.request);
      case "put":
        return this.put(op.request);
      case "deleteRange":
        return this.deleteRange(op.request);
      case "txn":
        return this.txn(op.request);
      case "none":
        return undefined;
    }
  }

  #rejection(span: KeySpan, right: Right): EtcdError | undefined {
    // Almost all spans are single keys.
    if (span.rangeEnd.length === 0) return this.#keyRejection(toLatin1(span.key), right);
    return this.#credentialError() ?? this.#rangeError(spanToInterval(span), right);
  }

  /** Every user may access a lease that has no keys. */
  #leaseRejection(id: LeaseId, right: Right): EtcdError | undefined {
    const rejection = this.#credentialError();
    const rights = rejection === undefined ? this.#state().rightsOf(this.#caller.user) : undefined;
    if (rights?.isRoot || this.#isLeaseWithin(id, rights?.[right] ?? noKeys)) return undefined;
    return rejection ?? errPermissionDenied;
  }

  #keyRejection(key: string, right: Right): EtcdError | undefined {
    const rejection = this.#credentialError();
    if (rejection !== undefined) return rejection;

    const rights = this.#state().rightsOf(this.#caller.user);
    const isAllowed = rights !== undefined && (rights.isRoot || rights[right].has(key));
    return isAllowed ? undefined : errPermissionDenied;
  }

  /** Rejects unidentified callers, and tokens that were issued for older users and roles. */
  #credentialError(): EtcdError | undefined {
    const { user, authRevision, rejection = errUserEmpty } = this.#caller;
    if (user === "") return rejection;
    const isOld = authRevision !== undefined && authRevision < this.#state().revision;
    return isOld ? errAuthOldRevision : this.#revocation();
  }

  /** Rejects a caller whose password has changed since its token was validated. */
  #revocation(): EtcdError | undefined {
    const { user, authRevision, passwordHash } = this.#caller;
    if (passwordHash === undefined) return undefined;

    const state = this.#state();
    if (state.users.get(user)?.passwordHash === passwordHash) return undefined;
    if (authRevision === undefined) return errInvalidAuthToken;
    // A JWT for the new password can reach a lagging member before the change does.
    return authRevision < state.passwordRevision(user) ? errAuthOldRevision : undefined;
  }

  #rangeError(interval: Interval, right: Right): EtcdError | undefined {
    const { user, rejection = errUserEmpty } = this.#caller;
    if (user === "") return rejection;

    const rights = this.#state().rightsOf(user);
    const isAllowed = rights !== undefined && (rights.isRoot || rights[right].covers(interval));
    return isAllowed ? undefined : errPermissionDenied;
  }
}

function firstRejection<T>(
  items: readonly T[],
  check: (item: T) => EtcdError | undefined,
): EtcdError | undefined {
  for (const item of items) {
    const rejection = check(item);
    if (rejection !== undefined) return rejection;
  }
  return undefined;
}
