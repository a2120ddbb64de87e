// Which commands in a log show that a client has written to a history.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId, MemberId } from "../../../src/base/brand.ts";
import { backupLeaseId } from "../../../src/protocol/backupWatch.ts";
import { encodeLeaseGrantRequest } from "../../../src/protocol/proto/leaseCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { AuthenticatedCommandWriter } from "../../../src/state/apply/authenticatedCommand.ts";
import { hasClientCommand } from "../../../src/state/apply/clientWrites.ts";
import { BatchBuilder, CommandKind } from "../../../src/state/apply/command.ts";
import { internalCaller } from "../../../src/state/auth/access.ts";
import { AuthAction } from "../../../src/state/auth/changes.ts";

function encodeBatch(kind: CommandKind, body: Uint8Array): Uint8Array {
  const batch = new BatchBuilder();
  batch.add(kind, body);
  return batch.finish({ member: MemberId(1n), incarnation: 1, sequence: 1 });
}

const encodeGrant = (id: LeaseId): Uint8Array =>
  encodeLeaseGrantRequest(new Writer(), { id, ttlSec: 60 });

const commands: readonly [string, CommandKind, Uint8Array, boolean][] = [
  ["a put", CommandKind.put, Uint8Array.of(), true],
  ["a new user", CommandKind.auth, Uint8Array.of(AuthAction.userAdd), true],
  ["the lease of a client", CommandKind.leaseGrant, encodeGrant(LeaseId(7n)), true],
  ["the lease of a backup", CommandKind.leaseGrant, encodeGrant(backupLeaseId("h")), false],
  ["a login", CommandKind.auth, Uint8Array.of(AuthAction.logIn), false],
  ["the renewal of a token", CommandKind.auth, Uint8Array.of(AuthAction.renew), false],
  ["a compaction", CommandKind.compact, Uint8Array.of(), false],
];

for (const [name, kind, body, isWrite] of commands) {
  test(`${name} is ${isWrite ? "a" : "no"} write of a client, with or without users`, () => {
    const wrapped = new AuthenticatedCommandWriter(internalCaller).write(kind, body, 1);
    assert.equal(hasClientCommand(encodeBatch(kind, body)), isWrite);
    assert.equal(hasClientCommand(encodeBatch(CommandKind.authenticated, wrapped)), isWrite);
  });
}
