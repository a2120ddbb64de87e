// The Usage call checks its request, and the caller's permissions in every step.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { StreamCall } from "../../src/api/call.ts";
import { usageStream } from "../../src/api/usage.ts";
import { type EtcdError, errPermissionDenied, StatusCode } from "../../src/base/errors.ts";
import { fullMemoryLimits } from "../../src/base/memory/memoryLimits.ts";
import { encodeUsage, usageRequest } from "../../src/client/kv/usage.ts";
import type { MemberService, ReadCompletion } from "../../src/member/service.ts";
import type { Access } from "../../src/state/auth/access.ts";
import type { ReadTask } from "../../src/state/read/readTask.ts";
import { StoreHarness } from "../state/mvcc/support.ts";
import { sendToStream } from "../support/lentMessages.ts";

function setUp() {
  const harness = new StoreHarness();
  for (let i = 0; i < 5_000; i++) harness.put(`k/${i}`);

  const auth = { revision: 1, isEnabled: true, rejection: undefined as EtcdError | undefined };
  const access = {
    existingUser: () => undefined,
    readable: () => [
      { from: "a", to: "b" },
      { from: "k", to: undefined },
    ],
    guard:
      () =>
      ({ from }: { from: string }) =>
        from === "a" ? undefined : auth.rejection,
  } as unknown as Access;

  const step = (task: ReadTask<unknown>): unknown => {
    const rejection = task.authorize(access);
    if (rejection !== undefined) throw rejection;
    return task.step(harness.store);
  };
  const reads: ReadCompletion[] = [];
  const member = {
    auth,
    access,
    limits: fullMemoryLimits,
    state: { step },
    continueRead: (read: ReadCompletion) => reads.push(read),
  } as unknown as MemberService;

  const errors: EtcdError[] = [];
  const call = { fail: (error: EtcdError) => errors.push(error) } as unknown as StreamCall;
  return { stream: usageStream(member, call), auth, errors, reads };
}

const request = usageRequest(new Uint8Array(), { serializable: true });

test("a scan fails if one of its permissions is revoked between two steps", () => {
  const { stream, auth, errors, reads } = setUp();
  sendToStream(stream, encodeUsage(request));

  reads[0]?.onReady();
  auth.revision++;
  reads[0]?.onReady();
  assert.ok(reads[0]?.hasMore);

  Object.assign(auth, { revision: 3, rejection: errPermissionDenied });
  reads[0]?.onReady();
  assert.deepEqual(errors, [errPermissionDenied]);
});

test("a malformed or excessive request is rejected", () => {
  const changes = [{ depth: 33 }, { limit: 0 }, { prefix: "x".repeat(1_025) }, { separator: "€" }];
  const messages = changes.map((change) => encodeUsage({ ...request, ...change }));

  for (const message of [...messages, Buffer.from("{"), Buffer.from("null")]) {
    const { stream, errors } = setUp();
    sendToStream(stream, message);
    assert.deepEqual(
      errors.map(({ code }) => code),
      [StatusCode.invalidArgument],
    );
  }
});
