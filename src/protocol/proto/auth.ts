// The messages about users and roles (reference: the public etcd v3 API). Field numbers are in
// authCodec.ts.

/** The kinds of permissions. The numbers are on the wire and on disk, so never change one. */
export const PermissionKind = { read: 0, write: 1, readWrite: 2 } as const;

export interface KeySpan {
  readonly key: Uint8Array;
  /** An empty end selects only `key`, and a single zero byte all keys from `key` on. */
  readonly rangeEnd: Uint8Array;
}

export interface Permission extends KeySpan {
  /** One of PermissionKind; any other number allows nothing. */
  readonly kind: number;
}

export interface User {
  readonly name: string;
  /** A bcrypt hash; empty for a user without a password. */
  readonly passwordHash: string;
  /** The names of the user's roles, in byte order. */
  readonly roles: readonly string[];
  /** The user only logs in by certificate. */
  readonly hasNoPassword: boolean;
}

export interface Role {
  readonly name: string;
  /** The permissions, in the order of their keys. */
  readonly permissions: readonly Permission[];
}

export interface UserAddRequest {
  readonly name: string;
  readonly password: string;
  readonly passwordHash: string;
  readonly hasNoPassword: boolean;
}

export interface GrantRequest {
  readonly role: string;
  readonly permission: Permission | undefined;
}

export interface RevokeRequest extends KeySpan {
  readonly role: string;
}
