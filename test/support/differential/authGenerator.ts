// Random calls of several users over few keys, roles and leases, so that they meet.
import type { Prng } from "../../../src/base/prng.ts";

export interface AuthCall {
  readonly path: string;
  readonly request: string;
  readonly responseType: string;
  readonly fields: object;
  readonly isStream?: boolean;
}

export const users = ["root", "ann", "bob", "cyd", "dan"] as const;
const roles = ["r1", "r2", "r3", "root"];
const keys = ["a", "b", "c", "d", "e"];
const leases = ["7", "8", "9"];

export class AuthGenerator {
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  pick<T>(from: readonly T[]): T {
    return from[this.#prng.integer(from.length)] as T;
  }

  /** What changes users and roles; most of it by root. */
  management(): AuthCall {
    const user = this.pick(users);
    const role = this.pick(roles);
    const [key, range_end] = this.#range();
    const permType = this.#prng.integer(3);
    const calls: readonly (readonly [string, object])[] = [
      ["UserGrantRole", { user, role }],
      ["UserGrantRole", { user, role }],
      ["UserRevokeRole", { name: user, role }],
      ["RoleGrantPermission", { name: role, perm: { permType, key, range_end } }],
      ["RoleGrantPermission", { name: role, perm: { permType, key, range_end } }],
      ["RoleGrantPermission", { name: role, perm: { permType, key, range_end } }],
      ["RoleRevokePermission", { role, key, range_end }],
      ["RoleAdd", { name: role }],
      ["RoleDelete", { role: this.#prng.oneIn(3) ? role : "r3" }],
      ["UserAdd", { name: user, password: user }],
      ["UserDelete", { name: this.#prng.oneIn(3) ? user : "dan" }],
      ["UserChangePassword", { name: user, password: user }],
      ["AuthEnable", {}],
    ];
    const [method, fields] = this.pick(calls);
    return authCall(method, fields);
  }

  authQuery(): AuthCall {
    const user = this.pick(users);
    const role = this.pick(roles);
    return this.pick([
      authCall("UserGet", { name: user }),
      authCall("RoleGet", { role }),
      authCall("UserList", {}),
      authCall("RoleList", {}),
      authCall("AuthStatus", {}),
    ]);
  }

  dataRequest(): AuthCall {
    const [key, range_end] = this.#range();
    const ID = this.pick(leases);
    const calls: readonly (readonly [string, string, object])[] = [
      ["KV", "Range", this.#rangeRequest()],
      ["KV", "Range", this.#rangeRequest()],
      ["KV", "Put", this.#put()],
      ["KV", "Put", this.#put()],
      ["KV", "DeleteRange", this.#deleteRange()],
      ["KV", "Txn", this.#txn(2)],
      ["KV", "Txn", this.#txn(2)],
      ["KV", "Txn", this.#txn(2)],
      ["Lease", "LeaseGrant", { ID, TTL: 9000 }],
      ["Lease", "LeaseRevoke", { ID }],
      ["Lease", "LeaseTimeToLive", { ID, keys: this.#prng.oneIn(2) }],
      ["Lease", "LeaseLeases", {}],
      ["Lease", "LeaseKeepAlive", { ID }],
      ["Watch", "Watch", { create_request: { key, range_end } }],
      ["Watch", "Watch", { create_request: { key, range_end } }],
    ];
    return callOf(...this.pick(calls));
  }

  maintenance(): AuthCall {
    const calls: readonly (readonly [string, string, object])[] = [
      ["KV", "Compact", { revision: 1 }],
      ["Maintenance", "Alarm", { action: this.#prng.integer(3), alarm: 0 }],
      ["Maintenance", "Status", {}],
      ["Maintenance", "MoveLeader", { targetID: 1 }],
      ["Maintenance", "HashKV", {}],
      ["Maintenance", "Hash", {}],
      ["Maintenance", "Downgrade", { action: 0, version: "x" }],
      ["Cluster", "MemberList", { linearizable: true }],
      ["Cluster", "MemberRemove", { ID: 1 }],
      ["Cluster", "MemberPromote", { ID: 1 }],
    ];
    return callOf(...this.pick(calls));
  }

  /** A key alone, a range, all from a key on. */
  #range(): readonly [Buffer, Buffer] {
    const key = this.pick(keys);
    const end = this.pick(["", "", "\0", ...keys.filter((other) => other > key)]);
    return [Buffer.from(key), Buffer.from(end)];
  }

  #rangeRequest(): object {
    const [key, range_end] = this.#range();
    return { key, range_end, count_only: this.#prng.oneIn(3) };
  }

  #put(): object {
    const lease = this.#prng.oneIn(3) ? this.pick(leases) : 0;
    const value = Buffer.from(`${this.#prng.integer(4)}`);
    return { key: Buffer.from(this.pick(keys)), value, lease, prev_kv: this.#prng.oneIn(3) };
  }

  #deleteRange(): object {
    const [key, range_end] = this.#range();
    return { key, range_end, prev_kv: this.#prng.oneIn(3) };
  }

  #txn(depth: number): object {
    const compare = this.#some(2, () => {
      const [key, range_end] = this.#range();
      return { key, range_end, target: 0, version: this.#prng.integer(3), result: 1 };
    });
    return {
      compare,
      success: this.#some(2, () => this.#op(depth)),
      failure: this.#some(2, () => this.#op(depth)),
    };
  }

  #op(depth: number): object {
    const kind = this.#prng.integer(depth > 0 ? 4 : 3);
    if (kind === 0) return { request_range: this.#rangeRequest() };
    if (kind === 1) return { request_put: this.#put() };
    if (kind === 2) return { request_delete_range: this.#deleteRange() };
    return { request_txn: this.#txn(depth - 1) };
  }

  #some(max: number, make: () => object): readonly object[] {
    return Array.from({ length: this.#prng.integer(max + 1) }, make);
  }
}

export const authCall = (method: string, fields: object): AuthCall => {
  const name = method.startsWith("Auth") ? method : `Auth${method}`;
  return {
    path: `/etcdserverpb.Auth/${method}`,
    request: `${name}Request`,
    responseType: `${name}Response`,
    fields,
  };
};

function callOf(service: string, method: string, fields: object): AuthCall {
  const name = names[method] ?? method;
  return {
    path: `/etcdserverpb.${service}/${method}`,
    request: `${name}Request`,
    responseType: `${name}Response`,
    fields,
    isStream: method === "Watch" || method === "LeaseKeepAlive",
  };
}

/** Where a message is not named after its method. */
const names: Readonly<Record<string, string>> = { Compact: "Compaction" };
