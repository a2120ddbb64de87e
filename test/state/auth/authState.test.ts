// Users and roles: etcd's rejections in etcd's order, and what the store keeps.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { EtcdError } from "../../../src/base/errors.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { Permission } from "../../../src/protocol/proto/auth.ts";
import { Access, anonymous } from "../../../src/state/auth/access.ts";
import { AuthState, type StageAuthRow } from "../../../src/state/auth/authState.ts";
import type { AuthChange, TokenChange } from "../../../src/state/auth/changes.ts";
import { KeySet } from "../../../src/state/auth/keySet.ts";
import { type EngineBatch, Table } from "../../../src/storage/engine.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import { scaled } from "../../support/scale.ts";

const permission = (kind: number, key: string, rangeEnd = ""): Permission => ({
  kind,
  key: Buffer.from(key),
  rangeEnd: Buffer.from(rangeEnd),
});

const describePermission = ({ kind, key, rangeEnd }: Permission): string =>
  `${kind} ${Buffer.from(key)} ${Buffer.from(rangeEnd)}`;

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
class Fixture {
  state = new AuthState();
  #puts: EngineBatch["puts"][number][] = [];
  #deletes: EngineBatch["deletes"][number][] = [];
  readonly #engine = new MemoryEngine({ defer: (run) => run() });

  apply(change: AuthChange): string {
    const stage: StageAuthRow = (table, key, value) => {
      if (value === undefined) this.#deletes.push({ table, key });
      else this.#puts.push({ table, key, value });
    };
    const error = this.state.apply(change, stage);
    this.state.stageRoles(stage);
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

test("auth changes are validated in etcd's order, and only effective changes increase the revision", () => {
  const fixture = new Fixture();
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

  for (const [change, want] of rows) {
    assert.equal(fixture.apply(change), want, JSON.stringify(change));
  }
});

test("a permission for the same key range replaces the previous one, regardless of other permissions", () => {
  const fixture = new Fixture();
  for (const change of [roleAdd("a"), roleGrant("a", permission(0, "k", "l"))]) {
    fixture.apply(change);
  }

  fixture.apply(roleGrant("a", permission(2, "k", "m")));
  fixture.apply(roleGrant("a", permission(0, "k", "m")));

  const kinds = fixture.state.roles
    .get("a")
    ?.permissions.map(({ kind, rangeEnd }) => ({ kind, rangeEnd: `${rangeEnd}` }));
  assert.deepEqual(kinds, [
    { kind: 0, rangeEnd: "l" },
    { kind: 0, rangeEnd: "m" },
  ]);
});

test("auth state is restored from the store, and a deleted role is revoked from its users", () => {
  const fixture = new Fixture();
  for (const change of [userAdd("root"), userGrant("root", "root"), userAdd("u"), roleAdd("a")]) {
    fixture.apply(change);
  }
  fixture.apply(roleGrant("a", permission(2, "k")));
  fixture.apply(userGrant("u", "a"));
  fixture.apply({ kind: "enable" });
  fixture.apply({ ...logIn("u", "t", 900), authRevision: fixture.state.revision });

  fixture.reopen();
  const { state } = fixture;
  assert.equal(state.isEnabled, true);
  assert.equal(state.revision, 7);
  assert.deepEqual(state.users.get("u")?.roles, ["a"]);
  const token = state.tokens.get("t".repeat(32));
  assert.equal(token?.endsMs, 900);
  assert.ok(!Object.values(token).some(ArrayBuffer.isView), "a token keeps no buffer in memory");

  fixture.apply({ kind: "roleDelete", name: "a" });
  fixture.reopen();
  assert.deepEqual(fixture.state.users.get("u")?.roles, []);
  assert.deepEqual([...fixture.state.roles.keys()], []);
});

test("a new role with the name of a deleted one is granted to none of its former users", () => {
  const fixture = new Fixture();
  const names = ["u", "v", "w"];
  for (const change of [roleAdd("deleted"), roleAdd("kept"), ...names.map(userAdd)]) {
    fixture.apply(change);
  }
  for (const name of names) {
    for (const role of ["deleted", "kept"]) fixture.apply(userGrant(name, role));
  }

  fixture.apply({ kind: "roleDelete", name: "deleted" });
  fixture.apply(roleAdd("deleted"));
  fixture.reopen();

  for (const name of names) assert.deepEqual(fixture.state.users.get(name)?.roles, ["kept"], name);
});

test("tokens are invalidated when their user is deleted, the password changes or auth is disabled", () => {
  const enders: readonly AuthChange[] = [
    { kind: "userDelete", name: "u" },
    { kind: "userPassword", name: "u", passwordHash: "other" },
    { kind: "disable" },
  ];
  for (const ender of enders) {
    const fixture = new Fixture();
    for (const change of [userAdd("root"), userGrant("root", "root"), userAdd("u")]) {
      fixture.apply(change);
    }
    fixture.apply({ kind: "enable" });

    const { revision } = fixture.state;
    const first = logIn("u", "t", 900);
    assert.equal(fixture.apply(first), "revision of auth store is old", "checked before a change");

    fixture.apply({ ...first, authRevision: revision });
    fixture.apply({ ...logIn("u", "s", 900), authRevision: revision });
    const renewal = { ...logIn("u", "t", 1_800), kind: "renew" } as const;
    fixture.apply(renewal);
    assert.equal(fixture.state.tokens.count, 2);

    fixture.reopen();
    assert.equal(fixture.state.tokens.get("t".repeat(32))?.endsMs, 1_800, "the renewal is stored");

    fixture.apply(ender);
    assert.equal(fixture.state.tokens.count, 0, ender.kind);

    const { rows } = fixture;
    fixture.apply(renewal);
    assert.deepEqual(
      { tokens: fixture.state.tokens.count, rows: fixture.rows },
      { tokens: 0, rows },
      "what is gone stays so",
    );
  }
});

test("GHSA-xg4h-6gfc-h4m8: permission for one key does not cover an open-ended range from that key", () => {
  const fixture = new Fixture();
  for (const change of [userAdd("root"), userGrant("root", "root"), userAdd("u"), roleAdd("a")]) {
    fixture.apply(change);
  }
  fixture.apply(roleGrant("a", permission(2, "k")));
  fixture.apply(userGrant("u", "a"));
  fixture.apply({ kind: "enable" });

  const access = (user: string, authRevision?: number): Access =>
    new Access(
      () => fixture.state,
      { user, authRevision },
      () => true,
    );
  const one = permission(0, "k");
  const from = permission(0, "k", "\0");

  assert.equal(access("u").read(one), undefined);
  assert.match(textOf(access("u").read(from)), /permission denied/);
  assert.match(textOf(access("u").guard()({ from: "k", to: undefined })), /permission denied/);
  assert.match(textOf(access("u", 1).read(one)), /revision of auth store is old/);
  assert.match(textOf(access("gone").read(one)), /permission denied/);

  const nobody = new Access(
    () => fixture.state,
    anonymous,
    () => true,
  );
  assert.match(textOf(nobody.read(one)), /user name is empty/);

  assert.equal(access("root").read(from), undefined);
});

const textOf = (error: EtcdError | undefined): string => error?.message ?? "";

test("after any grants and revocations, the digest, size and rights equal those of the stored roles", (t) => {
  const seed = Number(process.env.QUORLET_SEED ?? Date.now() % 1_000_000);
  t.diagnostic(`QUORLET_SEED=${seed}`);
  const random = new Prng(seed);
  const fixture = new Fixture();
  fixture.apply(roleAdd("app"));
  fixture.apply(userAdd("ann"));
  fixture.apply(userGrant("ann", "app"));
  const rightsOfAnn = (): unknown => {
    const rights = fixture.state.rightsOf("ann");
    return [rights?.read.intervals, rights?.write.intervals];
  };
  /** The permissions by key range, in the order of their first grants. */
  const granted = new Map<string, Permission>();

  for (let step = 1; step <= scaled(1_000); step++) {
    const number = 10 + random.integer(40);
    const rangeEnd = ["", `k${number + 1}`, `k${number + 3}`][random.integer(3)];
    const chosen = permission(random.integer(3), `k${number}`, rangeEnd);
    const span = `${chosen.key} ${rangeEnd}`;
    if (random.oneIn(3)) {
      fixture.apply({ kind: "roleRevoke", request: { role: "app", ...chosen } });
      granted.delete(span);
    } else {
      fixture.apply(roleGrant("app", chosen));
      granted.set(span, chosen);
    }
    const rights = rightsOfAnn();
    if (!random.oneIn(10)) continue;

    const { digest, bytes } = fixture.state;
    fixture.reopen();
    assert.deepEqual([digest, bytes], [fixture.state.digest, fixture.state.bytes], `step ${step}`);
    assert.deepEqual(rights, rightsOfAnn(), `step ${step}`);

    const expected = [...granted.values()].sort((a, b) => Buffer.compare(a.key, b.key));
    const stored = fixture.state.roles.get("app")?.permissions ?? [];
    assert.deepEqual(stored.map(describePermission), expected.map(describePermission));
  }
});

test("the digest of users and roles has the value that earlier releases compute", () => {
  const fixture = new Fixture();
  fixture.apply(userAdd("ann"));
  for (const role of ["b", "c", "a"]) {
    fixture.apply(roleAdd(role));
    fixture.apply(userGrant("ann", role));
  }
  for (const key of ["m", "z", "a"]) fixture.apply(roleGrant("b", permission(0, key)));
  fixture.apply(roleGrant("b", permission(2, "z")));
  fixture.apply({ kind: "roleRevoke", request: { role: "b", ...permission(0, "m") } });

  assert.equal(fixture.state.digest, 3728237736);
});

test("users share the keys of a role, also after an unrelated change", () => {
  const fixture = new Fixture();
  for (const role of ["app", "extra"]) fixture.apply(roleAdd(role));
  fixture.apply(roleGrant("app", permission(0, "a")));
  fixture.apply(roleGrant("extra", permission(0, "x")));
  for (const user of ["ann", "bob", "eve"]) {
    fixture.apply(userAdd(user));
    fixture.apply(userGrant(user, "app"));
  }
  fixture.apply(userGrant("eve", "extra"));
  const firstInterval = (user: string): unknown => fixture.state.rightsOf(user)?.read.intervals[0];

  const shared = firstInterval("ann");
  assert.equal(fixture.state.rightsOf("bob"), fixture.state.rightsOf("ann"));
  assert.equal(firstInterval("eve"), shared);
  assert.equal(fixture.state.rightsOf("ann")?.read.has("x"), false);

  fixture.apply(roleAdd("unrelated"));
  assert.equal(firstInterval("bob"), shared);

  fixture.apply({ kind: "roleRevoke", request: { role: "app", ...permission(0, "a") } });
  assert.equal(fixture.state.rightsOf("bob")?.read.has("a"), false);
});

test("a grant to a role in use does not sort its keys again", (t) => {
  const fixture = new Fixture();
  fixture.apply(roleAdd("app"));
  fixture.apply(userAdd("ann"));
  fixture.apply(userGrant("ann", "app"));
  fixture.state.rightsOf("ann");
  const sorts = t.mock.method(KeySet, "of");

  for (const key of ["b", "a", "c", "a"]) {
    fixture.apply(roleGrant("app", permission(0, key)));
    assert.equal(fixture.state.rightsOf("ann")?.read.has(key), true);
    assert.equal(fixture.state.rightsOf("ann")?.write.has(key), false);
  }
  assert.equal(sorts.mock.callCount(), 0);
});

test("the row of a role is encoded once for all grants before a batch", () => {
  const state = new AuthState();
  const keys: string[] = [];
  const stage: StageAuthRow = (_, key) => void keys.push(`${key}`);
  state.apply(roleAdd("app"), stage);
  for (const key of ["a", "b", "c"]) state.apply(roleGrant("app", permission(0, key)), stage);

  state.stageRoles(stage);
  state.stageRoles(stage);
  assert.equal(keys.filter((key) => key === "rapp").length, 1);
});
