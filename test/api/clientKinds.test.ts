// Responses that depend on the client's library: the error of a learner, and logins without a leader.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { MethodTable } from "../../src/api/call.ts";
import { bindMethods } from "../../src/api/methods.ts";
import {
  EtcdError,
  errAuthNotEnabled,
  errLeaderChanged,
  errNoLeader,
  errNoSpace,
  errStopped,
  errTimeout,
  errTooManyRequests,
  StatusCode,
} from "../../src/base/errors.ts";
import { encode } from "../../src/protocol/proto/message.ts";
import { callUnary } from "../support/lentMessages.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { encodeMessage } from "../support/messages.ts";
import { FakeCall, FakeMember } from "./fakeMember.ts";

type HeaderValues = Readonly<Record<string, string>>;

const goClient = { "user-agent": "grpc-go/1.80.0", "client-api-version": "3.7" };
const javaClient = { "user-agent": "grpc-java-netty/1.70.0" };

function logIn(methods: MethodTable, headers: HeaderValues): FakeCall {
  const call = new FakeCall(headers);
  const request = encode("etcdserverpb.AuthenticateRequest", { name: "app", password: "secret" });
  callUnary(methods.unary.get("/etcdserverpb.Auth/Authenticate"), call, request);
  return call;
}

function errorOf({ responses: [response] }: FakeCall): EtcdError {
  assert.ok(response instanceof EtcdError);
  return response;
}

test("a learner rejects a request with the code at which the client tries another member", () => {
  const member = Object.defineProperty(new FakeMember(), "rejectsClients", { value: true });
  const methods = bindMethods(member);
  const rows: readonly (readonly [version: string | undefined, code: StatusCode])[] = [
    [undefined, StatusCode.unavailable],
    ["unknown", StatusCode.unavailable],
    ["3.4", StatusCode.unavailable],
    ["3.5", StatusCode.unavailable],
    ["3.6", StatusCode.failedPrecondition],
    ["3.7", StatusCode.failedPrecondition],
    ["3.10", StatusCode.failedPrecondition],
    ["4.0", StatusCode.failedPrecondition],
  ];

  for (const [version, code] of rows) {
    const headers = version === undefined ? {} : { "client-api-version": version };
    const calls = ["Put", "Range"].map((method) => {
      const call = new FakeCall(headers);
      const request = encodeMessage(`${method}Request`, { key: Buffer.from("k") });
      callUnary(methods.unary.get(`/etcdserverpb.KV/${method}`), call, request);
      return call;
    });

    for (const call of [...calls, logIn(methods, headers)]) {
      assert.equal(errorOf(call).code, code, `version ${version}`);
      assert.equal(errorOf(call).message, "etcdserver: rpc not supported for learner");
    }
  }
});

/** Returns a member that has given up on a leader, and the IDs of its crashed peers. */
function loseQuorum() {
  const cluster = new LocalCluster(3);
  cluster.tick(30);
  const survivor = cluster.leader();
  const crashed = [...cluster.members.keys()].filter((id) => id !== survivor.id);
  for (const id of crashed) cluster.crash(id);
  cluster.tick(100);
  return { cluster, crashed, methods: bindMethods(survivor.service) };
}

test("a login waits for a leader, and continues when the quorum returns", () => {
  const { cluster, crashed, methods } = loseQuorum();

  const calls = [logIn(methods, goClient), logIn(methods, javaClient)];
  cluster.tick(10);
  for (const call of calls) assert.deepEqual(call.responses, []);

  for (const id of crashed) cluster.join(id);
  cluster.tick(50);
  for (const call of calls) assert.deepEqual(call.responses, [errAuthNotEnabled]);
});

test("a login that waits ends at the request timeout", () => {
  const { cluster, methods } = loseQuorum();

  const [ofGo, ofJava] = [logIn(methods, goClient), logIn(methods, javaClient)];
  cluster.tick(100);

  assert.equal(errorOf(ofJava), errTimeout);
  assert.equal(
    errorOf(ofGo).message,
    `quorlet: cannot log in at the moment: ${errTimeout.message}`,
  );
});

test("a login fails at once if it requires a leader, or comes from one of our clients", () => {
  const { methods } = loseQuorum();

  assert.equal(errorOf(logIn(methods, { ...goClient, hasleader: "true" })), errNoLeader);
  assert.equal(errorOf(logIn(methods, {})), errNoLeader);
});

test("a temporary failure of a login has no text at which Go's client ends a watch", () => {
  const causes = [errNoLeader, errLeaderChanged, errStopped, errTooManyRequests, errNoSpace];
  for (const cause of causes) {
    const member = new FakeMember();
    const methods = bindMethods(member);
    const [ofGo, ofJava] = [logIn(methods, goClient), logIn(methods, javaClient)];
    for (const read of member.reads) read.onRejected(cause);

    assert.equal(errorOf(ofGo).code, StatusCode.unavailable);
    assert.equal(errorOf(ofGo).message, `quorlet: cannot log in at the moment: ${cause.message}`);
    assert.equal(errorOf(ofJava), cause);
  }
});

test("before a member's first leader, a login that requires one fails without ending a watch", () => {
  const { cluster } = loseQuorum();
  const [survivor = assert.fail()] = cluster.members.keys();
  cluster.crash(survivor);
  const methods = bindMethods(cluster.join(survivor).service);

  const { code, message } = errorOf(logIn(methods, { ...goClient, hasleader: "true" }));
  assert.equal(code, StatusCode.unavailable);
  assert.equal(message, `quorlet: cannot log in at the moment: ${errNoLeader.message}`);

  assert.equal(errorOf(logIn(methods, { ...javaClient, hasleader: "true" })), errNoLeader);
});

test("a member with another history ends the login of Go's client for good", () => {
  const member = Object.assign(new FakeMember(), { isIsolated: true });

  assert.equal(errorOf(logIn(bindMethods(member), goClient)), errNoLeader);
});
