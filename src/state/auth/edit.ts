// Computes the effect of a change of users and roles before it is applied, with etcd's errors in
// etcd's order.
import { asBuffer, compareBytes, equalBytes, utf8Bytes } from "../../base/bytes.ts";
import { countLeading } from "../../base/collections/binarySearch.ts";
import {
  type EtcdError,
  errAuthNameTooLong,
  errAuthNotEnabled,
  errAuthOldRevision,
  errInvalidAuthManagement,
  errPermissionNotGiven,
  errPermissionNotGranted,
  errRoleAlreadyExist,
  errRoleEmpty,
  errRoleNotFound,
  errRoleNotGranted,
  errRootRoleNotExist,
  errRootUserNotExist,
  errUserAlreadyExist,
  errUserEmpty,
  errUserNotFound,
} from "../../base/errors.ts";
import type {
  GrantRequest,
  KeySpan,
  Permission,
  RevokeRequest,
  Role,
  User,
  UserAddRequest,
} from "../../protocol/proto/auth.ts";
import type { AuthChange, TokenChange } from "./changes.ts";
import { spanToInterval } from "./keySet.ts";

/** The user and the role that may do everything. */
export const rootName = "root";
/** Longer names do not fit into the key of a row. */
const nameBytesMax = 500;

export interface AuthTables {
  readonly isEnabled: boolean;
  /** Increases with every change of users and roles. */
  readonly revision: number;
  readonly users: ReadonlyMap<string, User>;
  readonly roles: ReadonlyMap<string, Role>;
}

/** The rows to store. A value of undefined deletes the user or role. */
export interface Edit {
  readonly isEnabled?: boolean;
  readonly users?: readonly (readonly [string, User | undefined])[];
  readonly roles?: readonly (readonly [string, Role | undefined])[];
  /** If `roles` has a new version of an existing role, how the two differ. */
  readonly changedPermissions?: ChangedPermissions;
  /** User whose tokens become invalid. */
  readonly loggedOutUser?: string;
  readonly token?: TokenChange;
}

export interface ChangedPermissions {
  readonly removed: readonly Permission[];
  readonly added: readonly Permission[];
}

/** The change has no effect. */
export const nothingToDo: Edit = {};

export function computeEdit(tables: AuthTables, change: AuthChange): Edit | EtcdError {
  switch (change.kind) {
    case "enable":
      return enable(tables);
    case "disable":
      return tables.isEnabled ? { isEnabled: false } : nothingToDo;
    case "userAdd":
      return addUser(tables, change.request);
    case "userDelete":
      return deleteUser(tables, change.name);
    case "userPassword":
      return changePassword(tables, change.name, change.passwordHash);
    case "userGrant":
      return grantRole(tables, change);
    case "userRevoke":
      return revokeRole(tables, change);
    case "roleAdd":
      return addRole(tables, change.name);
    case "roleDelete":
      return deleteRole(tables, change.name);
    case "roleGrant":
      return grantPermission(tables, change.request);
    case "roleRevoke":
      return revokePermission(tables, change.request);
    case "logIn":
    case "renew":
      return storeToken(tables, change);
  }
}

function enable({ isEnabled, users }: AuthTables): Edit | EtcdError {
  if (isEnabled) return nothingToDo;
  const root = users.get(rootName);
  if (root === undefined) return errRootUserNotExist;
  return root.roles.includes(rootName) ? { isEnabled: true } : errRootRoleNotExist;
}

function addUser(
  { users }: AuthTables,
  { name, passwordHash, hasNoPassword }: UserAddRequest,
): Edit | EtcdError {
  if (name === "") return errUserEmpty;
  if (isTooLong(name)) return errAuthNameTooLong;
  if (users.has(name)) return errUserAlreadyExist;
  return { users: [[name, { name, passwordHash, roles: [], hasNoPassword }]] };
}

function deleteUser({ isEnabled, users }: AuthTables, name: string): Edit | EtcdError {
  if (isEnabled && name === rootName) return errInvalidAuthManagement;
  if (!users.has(name)) return errUserNotFound;
  return { users: [[name, undefined]], loggedOutUser: name };
}

/** A user without a password stays without one. */
function changePassword(
  { users }: AuthTables,
  name: string,
  passwordHash: string,
): Edit | EtcdError {
  const user = users.get(name);
  if (user === undefined) return errUserNotFound;
  const changed = user.hasNoPassword ? user : { ...user, passwordHash };
  return { users: [[name, changed]], loggedOutUser: name };
}

interface RoleOfUser {
  readonly name: string;
  readonly role: string;
}

function grantRole({ users, roles }: AuthTables, { name, role }: RoleOfUser): Edit | EtcdError {
  const user = users.get(name);
  if (user === undefined) return errUserNotFound;
  if (role !== rootName && !roles.has(role)) return errRoleNotFound;
  if (user.roles.includes(role)) return nothingToDo;

  const at = countLeading(user.roles, (held) => byBytes(held, role) < 0);
  return { users: [[name, { ...user, roles: user.roles.toSpliced(at, 0, role) }]] };
}

function revokeRole(
  { isEnabled, users }: AuthTables,
  { name, role }: RoleOfUser,
): Edit | EtcdError {
  if (isEnabled && name === rootName && role === rootName) return errInvalidAuthManagement;
  const user = users.get(name);
  if (user === undefined) return errUserNotFound;
  if (!user.roles.includes(role)) return errRoleNotGranted;
  return { users: [[name, withoutRole(user, role)]] };
}

function addRole({ roles }: AuthTables, name: string): Edit | EtcdError {
  if (name === "") return errRoleEmpty;
  if (isTooLong(name)) return errAuthNameTooLong;
  if (roles.has(name)) return errRoleAlreadyExist;
  return { roles: [[name, { name, permissions: [] }]] };
}

/** Also removes the role from its users. */
function deleteRole({ isEnabled, users, roles }: AuthTables, name: string): Edit | EtcdError {
  if (isEnabled && name === rootName) return errInvalidAuthManagement;
  if (!roles.has(name)) return errRoleNotFound;

  const holders = [...users.values()].filter((user) => user.roles.includes(name));
  return {
    roles: [[name, undefined]],
    users: holders.map((user) => [user.name, withoutRole(user, name)]),
  };
}

function grantPermission(
  { roles }: AuthTables,
  { role: name, permission }: GrantRequest,
): Edit | EtcdError {
  if (permission === undefined) return errPermissionNotGiven;
  if (!isValidRange(permission)) return errInvalidAuthManagement;
  const role = roles.get(name);
  if (role === undefined) return errRoleNotFound;

  const { found: removed, end } = findPermissions(role, permission);
  if (removed.length === 0) {
    const permissions = role.permissions.toSpliced(end, 0, permission);
    return editPermissions({ name, permissions }, { removed, added: [permission] });
  }

  const permissions = role.permissions.map((held) => (removed.includes(held) ? permission : held));
  return editPermissions({ name, permissions }, { removed, added: removed.map(() => permission) });
}

function revokePermission({ roles }: AuthTables, revoked: RevokeRequest): Edit | EtcdError {
  const role = roles.get(revoked.role);
  if (role === undefined) return errRoleNotFound;
  const { found: removed } = findPermissions(role, revoked);
  if (removed.length === 0) return errPermissionNotGranted;

  const permissions = role.permissions.filter((held) => !removed.includes(held));
  return editPermissions({ name: role.name, permissions }, { removed, added: [] });
}

const editPermissions = (role: Role, changedPermissions: ChangedPermissions): Edit => ({
  roles: [[role.name, role]],
  changedPermissions,
});

/**
 * Finds the permissions for exactly this span, of which a role from etcd may have several. As in
 * etcd, the permissions of a role are sorted by key.
 *
 * @returns them, and the position after all permissions with the same key.
 */
function findPermissions(
  { permissions }: Role,
  span: KeySpan,
): { readonly found: readonly Permission[]; readonly end: number } {
  const start = countLeading(permissions, (held) => compareBytes(held.key, span.key) < 0);
  const end = countLeading(permissions, (held) => compareBytes(held.key, span.key) <= 0);
  return { found: permissions.slice(start, end).filter((held) => isSameSpan(held, span)), end };
}

function storeToken({ isEnabled, users, revision }: AuthTables, change: TokenChange) {
  if (!isEnabled) return errAuthNotEnabled;
  if (!users.has(change.token.user)) return errUserNotFound;
  // The password may have changed since it was checked.
  if (change.kind === "logIn" && change.authRevision !== revision) return errAuthOldRevision;
  return { token: change };
}

const withoutRole = (user: User, role: string): User => ({
  ...user,
  roles: user.roles.filter((held) => held !== role),
});

const isTooLong = (name: string): boolean => utf8Bytes(name).length > nameBytesMax;

const isSameSpan = (a: KeySpan, b: KeySpan): boolean =>
  equalBytes(a.key, b.key) && equalBytes(a.rangeEnd, b.rangeEnd);

function isValidRange(span: KeySpan): boolean {
  const { from, to } = spanToInterval(span);
  return from !== "" && (to === undefined || from < to);
}

/** Compares strings by their UTF-8 bytes, as Go does. */
export const byBytes = (a: string, b: string): number =>
  compareBytes(asBuffer(utf8Bytes(a)), asBuffer(utf8Bytes(b)));
