// Combines the permissions of a user's roles. The memory budget counts each permission once, so
// users share the keys of their roles, and users with the same roles share the whole result.
import { type Permission, PermissionKind, type Role } from "../../protocol/proto/auth.ts";
import { type AuthTables, type ChangedPermissions, rootName } from "./edit.ts";
import { KeySet } from "./keySet.ts";

interface Keys {
  readonly read: KeySet;
  readonly write: KeySet;
}

/** The combined permissions of a user's roles. */
export interface Rights extends Keys {
  readonly isRoot: boolean;
}

export class RightsCache {
  readonly #tables: Pick<AuthTables, "users" | "roles">;
  /** The rights of the users that have made calls since the last change. */
  readonly #byUser = new Map<string, Rights>();
  /** The same rights, by the JSON of a list of role names. */
  readonly #byRoleList = new Map<string, Rights>();
  /** A change replaces a role's object, so these keys outlast the changes of other roles. */
  readonly #keysByRole = new WeakMap<Role, Keys>();

  constructor(tables: Pick<AuthTables, "users" | "roles">) {
    this.#tables = tables;
  }

  /** @returns undefined if the user is unknown. */
  get(name: string): Rights | undefined {
    const known = this.#byUser.get(name);
    if (known !== undefined) return known;

    const user = this.#tables.users.get(name);
    if (user === undefined) return undefined;

    const roleList = JSON.stringify(user.roles);
    const rights = this.#byRoleList.get(roleList) ?? this.#combine(user.roles);
    this.#byRoleList.set(roleList, rights);
    this.#byUser.set(name, rights);
    return rights;
  }

  /**
   * Call it before a role is replaced by a new version. If that only gains rights, its keys are
   * derived from the previous ones, so that a grant to a role in use does not sort all of them.
   */
  beforeChange(role: Role, { removed, added: [added] }: ChangedPermissions): void {
    const previous = this.#tables.roles.get(role.name);
    const keys = previous && this.#keysByRole.get(previous);
    if (keys === undefined || added === undefined) return;
    if (!removed.every(({ kind }) => includesRight(added, kind))) return;

    this.#keysByRole.set(role, {
      read: includesRight(added, PermissionKind.read) ? keys.read.with(added) : keys.read,
      write: includesRight(added, PermissionKind.write) ? keys.write.with(added) : keys.write,
    });
  }

  /** Call it after each change of users or roles. */
  clear(): void {
    this.#byUser.clear();
    this.#byRoleList.clear();
  }

  #combine(roleNames: readonly string[]): Rights {
    const roles = roleNames.flatMap((name) => this.#tables.roles.get(name) ?? []);
    const keys = roles.map((role) => this.#getOrAddKeys(role));
    return {
      isRoot: roleNames.includes(rootName),
      read: KeySet.union(keys.map(({ read }) => read)),
      write: KeySet.union(keys.map(({ write }) => write)),
    };
  }

  #getOrAddKeys(role: Role): Keys {
    const keys = this.#keysByRole.get(role) ?? {
      read: collectKeys(role, PermissionKind.read),
      write: collectKeys(role, PermissionKind.write),
    };
    this.#keysByRole.set(role, keys);
    return keys;
  }
}

const includesRight = ({ kind }: Permission, right: number): boolean =>
  kind === right || kind === PermissionKind.readWrite;

function collectKeys({ permissions }: Role, right: number): KeySet {
  return KeySet.of(permissions.filter((permission) => includesRight(permission, right)));
}
