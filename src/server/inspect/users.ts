// Lists users and roles: all of them for root, and only their own for other users.

import type { Grant, UserList } from "../../protocol/inspect/protocol.ts";
import { type Permission, PermissionKind } from "../../protocol/proto/auth.ts";
import { spanToInterval } from "../../state/auth/keySet.ts";
import type { QueryContext } from "./view.ts";

export function listUsers({ applier: { auth }, access }: QueryContext): UserList {
  return {
    isEnabled: auth.isEnabled,
    users: [...auth.users.values()]
      .filter(({ name }) => access.user(name) === undefined)
      .map(({ name, roles }) => ({ name, roles })),
    roles: [...auth.roles.values()]
      .filter(({ name }) => access.role(name) === undefined)
      .map(({ name, permissions }) => ({ name, grants: permissions.map(toGrant) })),
  };
}

function toGrant(permission: Permission): Grant {
  const isBoth = permission.kind === PermissionKind.readWrite;
  return {
    keys: spanToInterval(permission),
    mayRead: isBoth || permission.kind === PermissionKind.read,
    mayWrite: isBoth || permission.kind === PermissionKind.write,
  };
}
