// Go's client ends a watch for good at "no leader", and at every code but UNAVAILABLE and INTERNAL.
import assert from "node:assert/strict";
import { test } from "node:test";
import { noopStreamHandler, type StreamCall, type StreamMethod } from "../../src/api/call.ts";
import { withMethodRules } from "../../src/api/methodRules.ts";
import { withResumableStreams } from "../../src/api/resumableStream.ts";
import { noMember } from "../../src/base/brand.ts";
import {
  type EtcdError,
  errCannotServe,
  errNoLeader,
  errPermissionDenied,
  errTooManyRequests,
  StatusCode,
} from "../../src/base/errors.ts";
import { FakeMember } from "./fakeMember.ts";

const watchPath = "/etcdserverpb.Watch/Watch";

interface Situation {
  readonly member?: Partial<
    Pick<FakeMember, "isIsolated" | "isStateUnreliable" | "leader" | "hasHadLeader">
  >;
  readonly isGoClient?: boolean;
  readonly requiresLeader?: boolean;
  /** The error with which the handler ends the stream. */
  readonly handlerError?: EtcdError;
}

/** @returns the error that the client receives. */
function openWatch({
  member: state,
  requiresLeader,
  isGoClient,
  handlerError,
}: Situation): EtcdError | undefined {
  const member = Object.assign(new FakeMember(), { onLeaderLost: () => () => {} }, state);
  const handler: StreamMethod = (call) => {
    call.fail(handlerError ?? assert.fail("the handler must not run"));
    return noopStreamHandler;
  };
  const handlers = { unary: new Map(), stream: new Map([[watchPath, handler]]) };
  const methods = withResumableStreams(member, withMethodRules(member, handlers));

  const headers: Readonly<Record<string, string | undefined>> = {
    hasleader: requiresLeader ? "true" : undefined,
    "client-api-version": isGoClient ? "3.7" : undefined,
  };
  let received: EtcdError | undefined;
  const call: StreamCall = {
    cancelled: false,
    backlogBytes: 0,
    metadata: (name) => headers[name],
    write: () => assert.fail(),
    writeInParts: () => assert.fail(),
    end: () => assert.fail(),
    fail: (error) => {
      received = error;
    },
  };
  methods.stream.get(watchPath)?.(call);
  return received;
}

test("a member under repair reports no leader only if it has none and the watch requires one", () => {
  const withLeader = { isStateUnreliable: true };
  const withoutLeader = { isStateUnreliable: true, leader: noMember };

  assert.equal(openWatch({ member: withoutLeader }), errCannotServe);
  assert.equal(openWatch({ member: withLeader, requiresLeader: true }), errCannotServe);
  assert.equal(openWatch({ member: withoutLeader, requiresLeader: true }), errNoLeader);
});

test("a Go client's watch that requires a leader can resume until the member's first leader", () => {
  const started = { leader: noMember, hasHadLeader: false };
  const cutOff = { leader: noMember, hasHadLeader: true };
  const ofGo = { requiresLeader: true, isGoClient: true };

  assert.equal(openWatch({ ...ofGo, member: started }), errCannotServe);
  assert.equal(openWatch({ ...ofGo, member: cutOff }), errNoLeader);
  assert.equal(openWatch({ requiresLeader: true, member: started }), errNoLeader);
});

test("a member with a different history ends every watch for good", () => {
  const member = { isStateUnreliable: true, isIsolated: true };

  assert.equal(openWatch({ member }), errNoLeader);
});

test("a watch can resume after a failed quorum round, but not after a denial", () => {
  assert.equal(openWatch({ handlerError: errNoLeader }), errCannotServe);
  assert.equal(openWatch({ handlerError: errTooManyRequests })?.code, StatusCode.unavailable);
  assert.equal(openWatch({ handlerError: errPermissionDenied }), errPermissionDenied);
});
