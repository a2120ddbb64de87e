// The permission checker compares a watch event with the permissions of its position within an
// entry.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, MemberId, Term } from "../../src/base/brand.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { EntryKind } from "../../src/raft/types.ts";
import { authVersionOf, PermissionChecker } from "../../src/simulator/checkers/permissions.ts";
import { BatchBuilder, CommandKind } from "../../src/state/apply/command.ts";
import { AuthAction, encodeAuthChange } from "../../src/state/auth/changes.ts";

/**
 * Checks an event for a user without permissions, sent during the entry that enables
 * authentication.
 */
function checkEvent({ isEnabled }: { readonly isEnabled: boolean }): void {
  const batch = new BatchBuilder();
  for (const { action, name, role } of [
    { action: AuthAction.userAdd, name: "root", role: "" },
    { action: AuthAction.userGrant, name: "root", role: "root" },
    { action: AuthAction.enable, name: "", role: "" },
  ] as const) {
    const request = new Writer();
    request.string(0x12, role);
    request.string(0x0a, name);
    batch.add(CommandKind.auth, encodeAuthChange(action, request.finish()));
  }
  const data = batch.finish({ member: MemberId(1n), incarnation: 1, sequence: 1 });

  const checker = new PermissionChecker();
  const authVersion = authVersionOf({ revision: 3, isEnabled });
  checker.onRead({ user: "ann", key: "g/1", applied: 1, authVersion, rejection: undefined });
  checker.finish([{ index: LogIndex(1), term: Term(1), kind: EntryKind.normal, data }]);
}

test("a watch event is allowed before the command that enables authentication, but not after it", () => {
  checkEvent({ isEnabled: false });
  assert.throws(() => checkEvent({ isEnabled: true }), /ann reads g\/1 at 1: "allowed"/);
});
