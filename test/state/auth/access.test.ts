// What each kind of caller may do, and how each change of users and roles affects that.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../../src/base/brand.ts";
import {
  type EtcdError,
  errAuthOldRevision,
  errInvalidAuthToken,
  errPermissionDenied,
  errUserEmpty,
} from "../../../src/base/errors.ts";
import { type KeySpan, PermissionKind } from "../../../src/protocol/proto/auth.ts";
import {
  AuthenticatedCommandWriter,
  findAuthenticatedBody,
  readAuthenticated,
} from "../../../src/state/apply/authenticatedCommand.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { PermissionGate } from "../../../src/state/apply/permissionGate.ts";
import { Access, anonymous, internalCaller } from "../../../src/state/auth/access.ts";
import { AuthState, type StageAuthRow } from "../../../src/state/auth/authState.ts";
import type { Caller } from "../../../src/state/auth/caller.ts";
import type { AuthChange } from "../../../src/state/auth/changes.ts";
import type { KeySet } from "../../../src/state/auth/keySet.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";

const span = (key: string, end = ""): KeySpan => ({
  key: Buffer.from(key),
  rangeEnd: Buffer.from(end),
});

const grant = (
  role: string,
  kind: keyof typeof PermissionKind,
  key: string,
  end = "",
): AuthChange => ({
  kind: "roleGrant",
  request: { role, permission: { kind: PermissionKind[kind], ...span(key, end) } },
});

const revoke = (role: string, key: string, end = ""): AuthChange => ({
  kind: "roleRevoke",
  request: { role, ...span(key, end) },
});

const userAdd = (name: string): AuthChange => ({
  kind: "userAdd",
  request: { name, password: "", passwordHash: "old", hasNoPassword: name === "bob" },
});

const newPassword = (name: string): AuthChange => ({
  kind: "userPassword",
  name,
  passwordHash: "new",
});

const lease = LeaseId(1n);
const isWithin = (_id: LeaseId, keys: KeySet): boolean => keys.has("a");

/** ann has the roles x and y, and bob has y. Both are logged in. */
function setUp() {
  const state = new AuthState();
  const engine = new MemoryEngine({ defer: (run) => run() });
  const stage: StageAuthRow = (table, key, value) => {
    const batch = value
      ? { puts: [{ table, key, value }], deletes: [] }
      : { puts: [], deletes: [{ table, key }] };
    engine.submit(batch, assert.ifError);
  };
  const apply = (change: AuthChange): EtcdError | undefined => {
    const error = state.apply(change, stage);
    state.stageRoles(stage);
    return error;
  };

  const logIn = (user: string, nowMs = 0): EtcdError | undefined => {
    const token = { user, hash: Buffer.from(user.padEnd(32)), endsMs: nowMs + 10 };
    return apply({ kind: "logIn", token, nowMs, authRevision: state.revision });
  };

  for (const name of ["root", "ann", "bob"]) apply(userAdd(name));
  for (const name of ["x", "y"]) apply({ kind: "roleAdd", name });
  for (const [name, role] of [
    ["root", "root"],
    ["ann", "y"],
    ["ann", "x"],
    ["bob", "y"],
  ] as const) {
    apply({ kind: "userGrant", name, role });
  }
  for (const change of [
    grant("x", "write", "b"),
    grant("x", "read", "a", "c"),
    grant("y", "readWrite", "c"),
  ]) {
    apply(change);
  }

  apply({ kind: "enable" });
  for (const user of ["ann", "bob"]) logIn(user);
  return { state, apply, logIn, reload: () => AuthState.load(engine) };
}

const letters = new Map([
  [undefined, "+"],
  [errPermissionDenied, "D"],
  [errUserEmpty, "E"],
  [errInvalidAuthToken, "I"],
  [errAuthOldRevision, "O"],
]);

const lettersOf = (errors: readonly (EtcdError | undefined)[]): string =>
  errors.map((error) => letters.get(error)).join("");

function resultsOf(access: Access): string {
  return [
    [access.rejection, access.anyUser(), access.existingUser(), access.root()],
    [access.user("ann"), access.user(""), access.role("x"), access.role("z")],
    [
      access.read(span("a")),
      access.read(span("a", "c")),
      access.readLease(lease),
      access.read(span("a", "e")),
    ],
    [
      access.writeKey("b"),
      access.writeKey("a"),
      access.write(span("b", "c")),
      access.writeLease(lease),
    ],
    [access.guard()({ from: "a", to: "b" }), access.guard()({ from: "a", to: undefined })],
  ]
    .map(lettersOf)
    .join(" ");
}

const { revision } = setUp().state;
const named = (user: string): Caller => ({ user, authRevision: undefined });
const simple = (user: string): Caller => ({ ...named(user), passwordHash: "old" });
const jwt = (user: string, authRevision = revision): Caller => ({ ...simple(user), authRevision });
const deleteAnn: AuthChange = { kind: "userDelete", name: "ann" };
const asRoot = "++++ ++++ ++++ ++++ ++";
const asAnn = "+++D +D+D +++D +DDD +D";

/** The caller, its `resultsOf`, and the changes after its login. */
const callers: Record<string, readonly [Caller, string, ...AuthChange[]]> = {
  "the member itself": [internalCaller, asRoot],
  "an anonymous caller": [anonymous, "+EEE EEEE EEEE EEEE EE"],
  "an invalid token": [{ ...anonymous, rejection: errInvalidAuthToken }, "IIII IIII IIII IIII II"],
  "an invalid token without authentication": [
    { ...anonymous, rejection: errInvalidAuthToken },
    asRoot,
    { kind: "disable" },
  ],
  root: [simple("root"), asRoot],
  "root's token after a new password": [
    simple("root"),
    "IIII IIII IIII IIII II",
    newPassword("root"),
  ],
  "root's JWT after a new password": [jwt("root"), "OOOO OOOO OOOO OOOO OO", newPassword("root")],
  "another user": [simple("bob"), "+++D DDDD DDDD DDDD DD"],
  "a certificate after a new password": [named("ann"), asAnn, newPassword("ann")],
  "a deleted user's certificate": [named("ann"), "++ID +DDD DDDD DDDD DD", deleteAnn],
  "a token after another user's change": [simple("ann"), asAnn, newPassword("root")],
  "a token after a new password": [simple("ann"), "IIID IDID IIII IIII ID", newPassword("ann")],
  "a deleted user's token": [simple("ann"), "IIID IDDD IIII IIII DD", deleteAnn],
  "a current JWT": [jwt("ann"), asAnn],
  "a JWT after another user's change": [jwt("ann"), "+++D +D+D OOOO OOOO +D", newPassword("root")],
  "a JWT that arrived before its password": [jwt("ann", revision + 1), asAnn, newPassword("ann")],
  "a deleted user's JWT": [jwt("ann"), "OOOD ODDD OOOO OOOO DD", deleteAnn],
};

for (const [who, [caller, expected, ...changes]] of Object.entries(callers)) {
  test(`each check gives the expected result for ${who}, also after a restart`, () => {
    const { state, apply, reload } = setUp();
    for (const change of changes) assert.ifError(apply(change));

    for (const one of [state, reload()]) {
      assert.equal(resultsOf(new Access(() => one, caller, isWithin)), expected);
    }
  });
}

/**
 * For ann and bob: the readable keys, the writable keys, the password, and whether a token is
 * valid.
 */
function summaryOf(state: AuthState): string {
  const describe = (user: string): string => {
    const access = new Access(() => state, named(user), isWithin);
    const keys = (right: "read" | "write"): string =>
      [..."abcd"].filter((key) => !access[right](span(key))).join("");
    const login = state.tokens.get(user.padEnd(32)) ? "in" : "out";
    return `${keys("read")}/${keys("write")} ${state.users.get(user)?.passwordHash ?? "-"} ${login}`;
  };
  return ["ann", "bob"].map(describe).join(", ");
}

const unchanged = "abc/bc old in, c/c old in";
const effects: readonly (readonly [AuthChange, string | RegExp])[] = [
  [deleteAnn, "/ - out, c/c old in"],
  [newPassword("ann"), "abc/bc new out, c/c old in"],
  [newPassword("bob"), "abc/bc old in, c/c old out"],
  [{ kind: "userGrant", name: "bob", role: "x" }, "abc/bc old in, abc/bc old in"],
  [{ kind: "userGrant", name: "bob", role: "root" }, "abc/bc old in, abcd/abcd old in"],
  [{ kind: "userRevoke", name: "ann", role: "y" }, "ab/b old in, c/c old in"],
  [{ kind: "roleDelete", name: "y" }, "ab/b old in, / old in"],
  [grant("x", "write", "a", "c"), "c/abc old in, c/c old in"],
  [grant("y", "read", "b", "\0"), "abcd/bc old in, bcd/c old in"],
  [revoke("x", "a", "c"), "c/bc old in, c/c old in"],
  [{ kind: "disable" }, "abcd/abcd old out, abcd/abcd old out"],
  [userAdd("n".repeat(500)), unchanged],
  [{ kind: "roleAdd", name: "n".repeat(501) }, /too long/],
  [{ kind: "userDelete", name: "none" }, /user name not found/],
  [newPassword("none"), /user name not found/],
  [{ kind: "userRevoke", name: "none", role: "x" }, /user name not found/],
  [{ kind: "userRevoke", name: "ann", role: "root" }, /not granted/],
  [{ kind: "roleDelete", name: "none" }, /role name not found/],
  [grant("x", "read", "d", "d"), /invalid auth management/],
  [grant("x", "read", "d", "\0\0"), /invalid auth management/],
  [revoke("none", "b"), /role name not found/],
  [revoke("x", "a"), /not granted/],
  [revoke("x", "b", "c"), /not granted/],
];

test("each change takes effect at once, only for the users concerned, and survives a restart", () => {
  for (const [change, expected] of effects) {
    const { state, apply, reload } = setUp();
    const { changeCount, digest } = state;
    assert.equal(summaryOf(state), unchanged);

    const isRejected = expected instanceof RegExp;
    assert.match(apply(change)?.message ?? "", isRejected ? expected : /^$/, change.kind);
    assert.equal(state.changeCount === changeCount, isRejected);
    assert.equal(state.digest === digest, isRejected);

    for (const one of [state, reload()]) {
      assert.equal(summaryOf(one), isRejected ? unchanged : expected);
      assert.equal(one.revision, revision + Number(!isRejected));
      assert.equal(one.digest, state.digest);
      assert.equal(one.bytes, state.bytes);
    }
  }
});

test("a user that is added again has a new password revision, but one that gets a role does not", () => {
  const { state, apply } = setUp();
  for (const change of [deleteAnn, userAdd("ann")]) apply(change);
  apply({ kind: "userGrant", name: "ann", role: "x" });
  assert.equal(state.passwordRevision("ann"), revision + 2);
});

test("a login removes only expired tokens, and needs a user and authentication", () => {
  const { apply, logIn, reload } = setUp();

  for (const { nowMs, tokensLeft } of [
    { nowMs: 9, tokensLeft: 3 },
    { nowMs: 10, tokensLeft: 1 },
  ]) {
    assert.equal(logIn("root", nowMs), undefined);
    assert.equal(reload().tokens.count, tokensLeft);
  }

  assert.match(`${logIn("none")?.message}`, /user name not found/);

  apply({ kind: "disable" });
  assert.match(`${logIn("root")?.message}`, /not enabled/);
});

test("each command in the log has the rights of its own caller, not those of the previous one", () => {
  const gate = new PermissionGate(setUp().state, { isWithin } as never);
  const results = (): string =>
    lettersOf(
      [
        { kind: "compact" },
        { kind: "alarm" },
        { kind: "alarm", isReadOnly: true },
        { kind: "leaseGrant" },
        { kind: "leaseRevoke", id: lease },
      ].map((command) => gate.rejection(command as never)),
    );

  const rows: readonly (readonly [Caller, string])[] = [
    [named("root"), "+++++"],
    [named("roof"), "DD++D"],
    [named("root".padEnd(260)), "DD++D"],
    [jwt("root", revision - 1), "++++O"],
    [jwt("root", 2 ** 32), "+++++"],
    [internalCaller, "+++++"],
    [{ ...internalCaller }, "EEEEE"],
  ];

  for (const [caller, expected] of rows.flatMap((a) => rows.flatMap((b) => [a, b]))) {
    const data = Buffer.of(
      0,
      ...new AuthenticatedCommandWriter(caller).write(CommandKind.put, Buffer.of(7), revision),
    );
    const body = findAuthenticatedBody(data, 1);
    assert.equal(body, data.length - 1);
    assert.equal(readAuthenticated(data, 1).from, body);
    assert.equal(data[body], 7);

    gate.enter(data, 1, body);
    assert.equal(results(), expected, caller.user);

    gate.leave();
    assert.equal(results(), "EEEEE");
  }
});

test("the readable keys are listed only for valid credentials", () => {
  const { state } = setUp();
  const readable = (caller: Caller): unknown =>
    new Access(() => state, caller, isWithin).readable();

  assert.deepEqual(readable(named("ann")), [{ from: "a", to: "c\0" }]);
  assert.deepEqual(readable(named("deleted")), []);
  assert.throws(() => readable(jwt("ann", revision - 1)), errAuthOldRevision);
});
