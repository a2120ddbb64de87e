// Combines the permissions of a user's roles. The memory budget counts each permission once, so
// users share the keys of their roles, and users with the same roles share the whole result.
import { PermissionKind, type Role } from "../../protocol/proto/auth.ts";
import { type AuthTables, rootName } from "./edit.ts";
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

function collectKeys({ permissions }: Role, right: number): KeySet {
  const { readWrite } = PermissionKind;
  return KeySet.of(permissions.filter(({ kind }) => kind === right || kind === readWrite));
}
