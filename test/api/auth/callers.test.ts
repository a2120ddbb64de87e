// Caller identification on a member that has not yet learned that authentication is enabled.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Callers } from "../../../src/api/auth/callers.ts";
import type { TokenLookup } from "../../../src/api/auth/tokens.ts";
import type { MethodTable } from "../../../src/api/call.ts";
import { CallObservers } from "../../../src/api/observers/callObservers.ts";
import type { AuthChange } from "../../../src/state/auth/changes.ts";
import { callUnary } from "../../support/lentMessages.ts";
import { FakeCall, FakeMember } from "../fakeMember.ts";

const path = "/etcdserverpb.KV/Put";
const tableOf = (name: string): MethodTable => ({
  unary: new Map([[path, (call) => call.respond(Buffer.from(name))]]),
  stream: new Map(),
});

const root = { name: "root", password: "", passwordHash: "", hasNoPassword: false };
const enablingAuth: readonly AuthChange[] = [
  { kind: "userAdd", request: root },
  { kind: "userGrant", name: "root", role: "root" },
  { kind: "enable" },
];

const setUp = (lookUpCaller: () => TokenLookup) => {
  const member = new FakeMember();
  const tokens = { issue: () => assert.fail("nobody logs in"), lookUpCaller };
  const observers = new CallObservers(member, () => "");
  const callers = new Callers(member, tokens, () => tableOf("of a user"), observers);
  const put = callers.wrap(tableOf("of all")).unary.get(path);

  const ask = (token?: string): FakeCall => {
    const call = new FakeCall(token === undefined ? {} : { token });
    callUnary(put, call, new Uint8Array());
    return call;
  };

  const enable = (): void => {
    for (const change of enablingAuth) {
      assert.equal(
        member.auth.apply(change, () => {}),
        undefined,
      );
    }
  };

  return { member, ask, enable };
};

for (const [name, early] of [
  ["that this member does not know yet", "later"],
  ["that is signed", { user: "ann", authRevision: 3 }],
] as const) {
  test(`a token ${name} is validated after a quorum read`, () => {
    let shown: TokenLookup = early;
    const { member, ask, enable } = setUp(() => shown);

    const call = ask("ann's");
    assert.equal(call.responses.length, 0);
    assert.equal(member.reads.length, 1);

    enable();
    shown = { user: "ann", authRevision: undefined };
    member.reads[0]?.onReady();
    assert.deepEqual(call.responses.map(String), ["of a user"]);
  });
}

test("with authentication disabled, calls do not wait for a quorum, even with an old token", () => {
  const { member, ask } = setUp(() => undefined);
  assert.deepEqual(
    [ask(), ask("old")].flatMap(({ responses }) => responses.map(String)),
    ["of all", "of all"],
  );
  assert.equal(member.reads.length, 0);
});
