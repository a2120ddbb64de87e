// Users and roles: etcd's refusals in etcd's order, and what the store keeps.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { EtcdError } from "../../../src/base/errors.ts";
import type { Permission } from "../../../src/protocol/proto/auth.ts";
import { Access, anonymous } from "../../../src/state/auth/access.ts";
import { AuthState } from "../../../src/state/auth/authState.ts";
import type { AuthChange, TokenChange } from "../../../src/state/auth/changes.ts";
import { type EngineBatch, Table } from "../../../src/storage/engine.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";

const permission = (kind: number, key: string, rangeEnd = ""): Permission => ({
  kind,
  key: Buffer.from(key),
  rangeEnd: Buffer.from(rangeEnd),
});
const userAdd = (name: string): AuthChange => ({
  kind: "userAdd",
  request: { name, password: "", passwordHash: `hash of ${name}`, hasNoPassword: false },
});
const userGrant = (name: string, role: string): AuthChange => ({ kind: "userGrant", name, role });
const roleAdd = (name: string): AuthChange => ({ kind: "roleAdd", name });
const roleGrant = (role: string, given?: Permission): AuthChange => ({
  kind: "roleGrant",
  request: { role, permission: given },
});
const logIn = (user: string, letter: string, endsMs: number): TokenChange => ({
  kind: "logIn",
  token: { user, hash: Buffer.alloc(32, letter), endsMs },
  nowMs: 0,
  authRevision: 0,
});

/** State, and what its store would hold. */
class Scene {
  state = new AuthState();
  #puts: EngineBatch["puts"][number][] = [];
  #deletes: EngineBatch["deletes"][number][] = [];
  readonly #engine = new MemoryEngine({ defer: (run) => run() });

  apply(change: AuthChange): string {
    const error = this.state.apply(change, (table, key, value) => {
      if (value === undefined) this.#deletes.push({ table, key });
      else this.#puts.push({ table, key, value });
    });
    this.#engine.submit({ puts: this.#puts, deletes: this.#deletes }, assert.ifError);
    this.#puts = [];
    this.#deletes = [];
    return error?.message.replace("etcdserver: ", "") ?? `revision ${this.state.revision}`;
  }

  reopen(): void {
    this.state = AuthState.load(this.#engine);
  }

  get rows(): number {
    return this.#engine.rowCount(Table.auth);
  }
}

test("changes in etcd's order of refusals; only what changes something adds to the revision", () => {
  const scene = new Scene();
  const rows: readonly (readonly [AuthChange, string])[] = [
    [{ kind: "enable" }, "root user does not exist"],
    [userAdd(""), "user name is empty"],
    [userAdd("x".repeat(501)), "name of a user or role is too long"],
    [userAdd("root"), "revision 2"],
    [userAdd("root"), "user name already exists"],
    [{ kind: "enable" }, "root user does not have root role"],
    [userGrant("nobody", "none"), "user name not found"],
    [userGrant("root", "none"), "role name not found"],
    [userGrant("root", "root"), "revision 3"],
    [userGrant("root", "root"), "revision 3"],
    [roleAdd(""), "role name is empty"],
    [roleAdd("a"), "revision 4"],
    [roleAdd("a"), "role name already exists"],
    [roleGrant("none"), "permission not given"],
    [roleGrant("none", permission(0, "")), "invalid auth management"],
    [roleGrant("none", permission(0, "b", "a")), "invalid auth management"],
    [roleGrant("none", permission(0, "b", "\0")), "role name not found"],
    [roleGrant("a", permission(0, "b", "\0")), "revision 5"],
    [{ kind: "enable" }, "revision 5"],
    [{ kind: "enable" }, "revision 5"],
    [{ kind: "userDelete", name: "root" }, "invalid auth management"],
    [{ kind: "roleDelete", name: "root" }, "invalid auth management"],
    [{ kind: "userRevoke", name: "root", role: "root" }, "invalid auth management"],
    [{ kind: "userRevoke", name: "root", role: "a" }, "role is not granted to the user"],
    [{ kind: "disable" }, "revision 6"],
    [{ kind: "disable" }, "revision 6"],
    [{ kind: "userDelete", name: "root" }, "revision 7"],
  ];
  for (const [change, want] of rows)
    assert.equal(scene.apply(change), want, JSON.stringify(change));
});

test("a permission of the same keys replaces the one before, whatever lies beside it", () => {
  const scene = new Scene();
  for (const change of [roleAdd("a"), roleGrant("a", permission(0, "k", "l"))]) scene.apply(change);
  scene.apply(roleGrant("a", permission(2, "k", "m")));
  scene.apply(roleGrant("a", permission(0, "k", "m")));
  const kinds = scene.state.roles
    .get("a")
    ?.permissions.map(({ kind, rangeEnd }) => [kind, `${rangeEnd}`]);
  assert.deepEqual(kinds, [
    [0, "l"],
    [0, "m"],
  ]);
});

test("all of it comes back from the store; a deleted role leaves its users", () => {
  const scene = new Scene();
  for (const change of [userAdd("root"), userGrant("root", "root"), userAdd("u"), roleAdd("a")])
    scene.apply(change);
  scene.apply(roleGrant("a", permission(2, "k")));
  scene.apply(userGrant("u", "a"));
  scene.apply({ kind: "enable" });
  scene.apply({ ...logIn("u", "t", 900), authRevision: scene.state.revision });
  scene.reopen();
  const { state } = scene;
  assert.deepEqual([state.isEnabled, state.revision], [true, 7]);
  assert.deepEqual(state.users.get("u")?.roles, ["a"]);
  assert.equal(state.tokens.get("t".repeat(32))?.endsMs, 900);
  scene.apply({ kind: "roleDelete", name: "a" });
  scene.reopen();
  assert.deepEqual(scene.state.users.get("u")?.roles, []);
  assert.deepEqual([...scene.state.roles.keys()], []);
});

test("tokens end with their user, its password, and when users no longer count", () => {
  const enders: readonly AuthChange[] = [
    { kind: "userDelete", name: "u" },
    { kind: "userPassword", name: "u", passwordHash: "other" },
    { kind: "disable" },
  ];
  for (const ender of enders) {
    const scene = new Scene();
    for (const change of [userAdd("root"), userGrant("root", "root"), userAdd("u")])
      scene.apply(change);
    scene.apply({ kind: "enable" });
    const { revision } = scene.state;
    const first = logIn("u", "t", 900);
    assert.equal(scene.apply(first), "revision of auth store is old", "checked before a change");
    scene.apply({ ...first, authRevision: revision });
    const renewal = { ...first, kind: "renew" } as const;
    scene.apply(renewal);
    assert.equal(scene.state.tokens.count, 1);
    scene.apply(ender);
    assert.equal(scene.state.tokens.count, 0, ender.kind);
    const { rows } = scene;
    scene.apply(renewal);
    assert.deepEqual([scene.state.tokens.count, scene.rows], [0, rows], "what is gone stays so");
  }
});

test("GHSA-xg4h-6gfc-h4m8: the right to one key is none to all from it on", () => {
  const scene = new Scene();
  for (const change of [userAdd("root"), userGrant("root", "root"), userAdd("u"), roleAdd("a")])
    scene.apply(change);
  scene.apply(roleGrant("a", permission(2, "k")));
  scene.apply(userGrant("u", "a"));
  scene.apply({ kind: "enable" });
  const access = (user: string, authRevision?: number): Access =>
    new Access(
      () => scene.state,
      { user, authRevision },
      () => true,
    );
  const [one, from] = [permission(0, "k"), permission(0, "k", "\0")];
  assert.equal(access("u").read(one), undefined);
  assert.match(textOf(access("u").read(from)), /permission denied/);
  assert.match(textOf(access("u").guard()({ from: "k", to: undefined })), /permission denied/);
  assert.match(textOf(access("u", 1).read(one)), /revision of auth store is old/);
  assert.match(textOf(access("gone").read(one)), /permission denied/);
  const nobody = new Access(
    () => scene.state,
    anonymous,
    () => true,
  );
  assert.match(textOf(nobody.read(one)), /user name is empty/);
  assert.equal(access("root").read(from), undefined);
});

const textOf = (error: EtcdError | undefined): string => error?.message ?? "";
