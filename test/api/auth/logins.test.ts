// Passwords, tokens and open streams while users change, on members in one thread.

import assert from "node:assert/strict";
import { test } from "node:test";
import { ConfirmingStream } from "../../../src/api/auth/denials.ts";
import { JwtTokens } from "../../../src/api/auth/jwtTokens.ts";
import type { Passwords } from "../../../src/api/auth/passwords.ts";
import { SimpleTokens } from "../../../src/api/auth/simpleTokens.ts";
import { noopStreamHandler, type StreamHandler, type StreamMethod } from "../../../src/api/call.ts";
import { bindMethods } from "../../../src/api/methods.ts";
import {
  type EtcdError,
  errInvalidAuthToken,
  errTooManyRequests,
} from "../../../src/base/errors.ts";
import { findMethod } from "../../../src/protocol/proto/descriptors.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { callUnary, sendToStream } from "../../support/lentMessages.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { decodeMessage } from "../../support/messages.ts";
import { FakeMember } from "../fakeMember.ts";
import { RecordedCall } from "../securedServer.ts";

type Fields = Parameters<typeof encode>[1];

interface Credentials {
  readonly token?: string;
  readonly certificate?: string;
  readonly isOwner?: boolean;
}

const owner = { isOwner: true };
const ttlSec = 100;

const hashOf = (password: string): string => `$2a$04$${password.padEnd(53, ".")}`;
const responseOf = (type: string, { received }: RecordedCall) =>
  decodeMessage(type, Buffer.from(received, "latin1"));

function callOf({ token, certificate, isOwner = false }: Credentials, path: string): RecordedCall {
  const metadata = (name: string): string | undefined => (name === "token" ? token : undefined);
  return Object.assign(new RecordedCall("anonymous", path), {
    metadata,
    commonName: () => certificate,
    isOwner,
  });
}

/** root and ann have their names as passwords, and ann may use the key "k". */
function start(kind: "simple" | "jwt", size = 1) {
  const cluster = new LocalCluster(size);
  cluster.tick(size > 1 ? 30 : 1);

  const clock = { nowMs: 1e6 };
  const checks: ((error?: EtcdError) => void)[] = [];
  const passwords: Passwords = {
    hash: (password, _call, done) => done(hashOf(password)),
    // Even a match must not admit a user that has no hash.
    check: ({ password, hash }, _call, done) =>
      void checks.push((error) => done(error ?? (!hash || hash === hashOf(password)))),
  };

  const options = {
    ttlSec,
    nowMs: () => clock.nowMs,
    method: "HS256",
    privateKey: Buffer.from("secret"),
  } as const;
  const members = [...new Set([cluster.leader(), ...cluster.members.values()])];
  const tables = members.map(({ service }) =>
    bindMethods(service, undefined, {
      passwords,
      requiresKnownUser: true,
      createTokens: (member) =>
        kind === "jwt" ? new JwtTokens(options) : new SimpleTokens(member, options),
    }),
  );

  /** @param at 0 for the leader. */
  const send = (
    credentials: Credentials,
    method: string,
    fields: Fields = {},
    at = 0,
  ): RecordedCall => {
    const path = `/etcdserverpb.${method}`;
    const call = callOf(credentials, path);
    const request = encode(findMethod(path)?.request.name ?? "", fields);
    callUnary(tables[at]?.unary.get(path), call, request);
    sendToStream(tables[at]?.stream.get(path)?.(call), request);
    cluster.settle();
    return call;
  };

  const change = (method: string, fields: Fields = {}): void =>
    assert.equal(send(owner, `Auth/${method}`, fields).result, "ok");

  const logIn = (
    name: string,
    password = name,
    duringCheck = (): EtcdError | undefined => undefined,
  ) => {
    const call = send({}, "Auth/Authenticate", { name, password });
    for (; checks.length > 0; cluster.settle()) checks.shift()?.(duringCheck());
    return { result: `${call.result}`, token: `${responseOf("AuthenticateResponse", call).token}` };
  };

  const get = (credentials: Credentials, key = "k"): string =>
    `${send(credentials, "KV/Range", { key }).result}`;

  /** Opens a stream whose handler only records its events. */
  const open = (credentials: Credentials, method: string) => {
    const path = `/etcdserverpb.${method}`;
    const events: string[] = [];
    const handler: StreamHandler = {
      onMessage: () => void events.push("message"),
      onDrain: () => void events.push("drain"),
      onHalfClose: () => void events.push("halfClose"),
      onCancel: () => void events.push("cancel"),
    };

    const call = callOf(credentials, path);
    const table = tables[0]?.bindMore(({ access }) => {
      const method: StreamMethod = (opened) => {
        if (access.rejection === undefined) return handler;
        opened.fail(access.rejection);
        return noopStreamHandler;
      };
      return { unary: new Map(), stream: new Map([[path, method]]) };
    });
    const stream = table?.stream.get(path)?.(call) ?? assert.fail();

    const deliverAll = (): string => {
      sendToStream(stream, Buffer.of());
      cluster.settle();
      stream.onDrain();
      stream.onHalfClose();
      stream.onCancel();
      return `${events}: ${call.result ?? "no error"}`;
    };
    return deliverAll;
  };

  for (const name of ["root", "ann"]) {
    change("UserAdd", { name, password: name });
    change("RoleAdd", { name });
    change("UserGrantRole", { user: name, role: name });
  }
  change("RoleGrantPermission", { name: "ann", perm: { permType: 2, key: "k" } });
  change("AuthEnable");

  return { cluster, tables, members, clock, send, change, logIn, get, open };
}

test("only the current password of a user is accepted", () => {
  const { change, logIn } = start("simple");
  const accepted = (name: string): string[] =>
    ["", "ann", "a", "b"].filter((password) => logIn(name, password).result === "ok");
  const hashedPassword = btoa(hashOf("b"));

  for (const { method, fields, passwords } of [
    { method: "UserAdd", fields: { name: "1", password: "a", hashedPassword }, passwords: ["a"] },
    { method: "UserAdd", fields: { name: "2", hashedPassword }, passwords: ["b"] },
    { method: "UserAdd", fields: { name: "3" }, passwords: [] },
    { method: "UserAdd", fields: { name: "5", hashedPassword: btoa(hashOf("")) }, passwords: [] },
    {
      method: "UserAdd",
      fields: { name: "4", password: "a", options: { no_password: true } },
      passwords: [],
    },
    { method: "UserChangePassword", fields: { name: "4", password: "a" }, passwords: [] },
    {
      method: "UserChangePassword",
      fields: { name: "ann", password: "a", hashedPassword },
      passwords: ["a"],
    },
    { method: "UserChangePassword", fields: { name: "ann", hashedPassword }, passwords: ["b"] },
    { method: "UserChangePassword", fields: { name: "ann" }, passwords: [] },
    { method: "UserDelete", fields: { name: "1" }, passwords: [] },
  ] as const) {
    change(method, fields);
    assert.deepEqual(accepted(fields.name), passwords, JSON.stringify(fields));
  }

  assert.match(logIn("4").result, /no password/);
  assert.equal(logIn("root", "wrong", () => errTooManyRequests).result, errTooManyRequests.message);
});

test("a password of NUL bytes, which bcrypt takes for the empty one, is never checked", () => {
  const { logIn } = start("simple");
  assert.match(logIn("ann", "\0", () => assert.fail("checked")).result, /authentication failed/);
});

test("a password is checked again if users change during the check, at most ten times", () => {
  for (const { method, fields, times, expected } of [
    { method: "UserChangePassword", fields: { name: "root" }, times: 9, expected: /^ok$/ },
    {
      method: "UserChangePassword",
      fields: { name: "root" },
      times: 10,
      expected: /auth store is old/,
    },
    {
      method: "UserChangePassword",
      fields: { name: "ann", password: "new" },
      times: 1,
      expected: /authentication failed/,
    },
    { method: "UserDelete", fields: { name: "ann" }, times: 1, expected: /authentication failed/ },
    { method: "AuthDisable", fields: {}, times: 1, expected: /not enabled/ },
  ] as const) {
    const { change, logIn } = start("simple");

    let count = 0;
    const duringCheck = (): undefined => {
      if (count++ < times) change(method, fields);
    };

    assert.match(logIn("ann", "ann", duringCheck).result, expected);
  }
});

test("a change that is rejected when it is applied is reported as rejected", () => {
  const { cluster, members, send } = start("simple");
  for (const { id } of members) cluster.paused.add(id);

  const calls = ["a", "b"].map((password) =>
    send(owner, "Auth/UserAdd", { name: "bob", password }),
  );
  cluster.paused.clear();
  cluster.settle();

  assert.match(`${calls.map(({ result }) => result)}`, /^ok,.*already exists$/);
});

test("a JWT whose revision is ahead is rejected for reads and writes alike", () => {
  const { send, get } = start("jwt");
  const ahead = { token: "" };
  new JwtTokens({
    ttlSec,
    nowMs: () => 1e6,
    method: "HS256",
    privateKey: Buffer.from("secret"),
  }).issue("root", 1_000, {
    onToken: (token) => Object.assign(ahead, { token }),
    onRejected: (error) => assert.fail(error),
  });

  assert.match(get(ahead), /invalid auth token/);
  assert.match(`${send(ahead, "Auth/UserAdd", { name: "eve" }).result}`, /invalid auth token/);
  assert.match(`${send(ahead, "KV/Put", { key: "k" }).result}`, /invalid auth token/);
  assert.match(`${send(ahead, "KV/DeleteRange", { key: "k" }).result}`, /invalid auth token/);

  const txn = { success: [{ request_put: { key: "k" } }] };
  assert.match(`${send(ahead, "KV/Txn", txn).result}`, /invalid auth token/);
});

const keepAlive = "Lease/LeaseKeepAlive";
const snapshot = "Maintenance/Snapshot";
const served = "message,drain,halfClose,cancel: no error";

for (const [kind, lifetimeMs] of [
  ["simple", 1_100 * ttlSec],
  ["jwt", 1_000 * ttlSec],
] as const) {
  test(`a ${kind} token has its user's rights until it expires, whatever the certificate`, () => {
    const { clock, logIn, get, open } = start(kind);
    const root = logIn("root");
    const ann = { ...logIn("ann"), certificate: "root" };

    assert.equal(get(root, "other"), "ok");
    assert.equal(get(ann), "ok");
    assert.match(get(ann, "other"), /permission denied/);

    for (const token of [`a${ann.token}`, `${ann.token}x`, `${"a".repeat(16)}.999`]) {
      assert.match(get({ ...ann, token }), /invalid auth token/);
    }

    assert.equal(open(ann, keepAlive)(), served);
    assert.equal(open(root, snapshot)(), served);

    const stream = open(ann, keepAlive);
    clock.nowMs += lifetimeMs - 1;
    assert.equal(get(root), "ok");

    clock.nowMs++;
    assert.match(get(ann), /invalid auth token/);
    assert.match(stream(), /^cancel: .*invalid auth token/);
  });

  test(`a ${kind} token does not outlive its password or its user`, () => {
    for (const methods of [["UserChangePassword"], ["UserDelete", "UserAdd"]]) {
      const { send, change, logIn, open } = start(kind);
      const ann = logIn("ann");
      const stream = open(ann, keepAlive);

      for (const method of methods) {
        change(method, { name: "ann", ...(method !== "UserDelete" && { password: "ann" }) });
      }

      const rejected = kind === "jwt" ? /store is old/ : /invalid auth token/;
      assert.match(`${send(ann, "Auth/UserGet", { name: "ann" }).result}`, rejected);
      assert.match(stream(), /^cancel: /);

      assert.equal(send(logIn("ann"), "Auth/UserGet", { name: "ann" }).result, "ok");
    }
  });

  test(`a member that is behind gives a new ${kind} token exactly its user's rights`, () => {
    const { cluster, members, send, change, logIn } = start(kind, 3);
    change("AuthDisable");
    assert.match(logIn("ann").result, /not enabled/);

    cluster.tick(1);
    cluster.cut.add(members[1]?.id ?? assert.fail());
    change("AuthEnable");
    const ann = logIn("ann");

    const calls = ["k", "other"].flatMap((key) => [
      send(ann, "KV/Range", { key, serializable: true }, 1),
      send(ann, "Watch/Watch", { create_request: { key } }, 1),
    ]);
    send(ann, "KV/Put", { key: "k" }, 1).close();
    cluster.cut.clear();
    cluster.tick(20);

    assert.match(`${calls.map(({ result }) => result)}`, /^ok,ok,.*denied,.*denied$/);
    assert.equal(cluster.leader().service.state.revision, 1);
  });
}

test("an open stream of a certificate ends with its user or the required role", () => {
  const { send, change, open } = start("simple");
  const ann = { certificate: "ann" };
  change("UserGrantRole", { user: "ann", role: "root" });
  const download = open(ann, snapshot);
  const kept = open(ann, keepAlive);
  const ended = open(ann, keepAlive);

  change("UserRevokeRole", { name: "ann", role: "root" });
  assert.match(download(), /^cancel: .*permission denied/);

  assert.equal(kept(), served);

  change("UserDelete", { name: "ann" });
  assert.match(ended(), /^cancel: .*permission denied/);
  assert.match(`${send(ann, "Lease/LeaseGrant", { TTL: 60 }).result}`, /permission denied/);

  change("AuthDisable");
  assert.equal(open(ann, keepAlive)(), served);
});

test("a watch gets no event after it has lost its permission", () => {
  for (const [method, fields] of [
    ["RoleRevokePermission", { role: "ann", key: "k" }],
    ["UserRevokeRole", { name: "ann", role: "ann" }],
    ["RoleDelete", { role: "ann" }],
    ["UserChangePassword", { name: "ann" }],
    ["AuthEnable", {}],
  ] as const) {
    const { send, change, logIn } = start("simple");
    if (method === "AuthEnable") change("AuthDisable");
    const watches = [logIn("ann"), { certificate: "root" }].map((one) =>
      send(one, "Watch/Watch", { create_request: { key: "k" } }),
    );
    send(owner, "KV/Put", { key: "k", value: "before" });

    change(method, fields);
    assert.equal(responseOf("WatchResponse", watches[0] ?? assert.fail()).canceled, true, method);

    send(owner, "KV/Put", { key: "k", value: "after" });
    assert.deepEqual(
      watches.map(({ received }) => `${received.match(/before|after/g)}`),
      ["before", "before,after"],
      method,
    );
  }
});

test("every Auth method rejects a truncated request", () => {
  const { tables } = start("simple");
  for (const [path, method] of tables[0]?.unary ?? assert.fail()) {
    if (!path.includes(".Auth/")) continue;
    const call = callOf(owner, path);
    callUnary(method, call, Buffer.of(0x0a, 9));
    assert.match(`${call.result}`, /unexpected EOF/, path);
  }
});

test("a stream that is restarted after a denial keeps its request, its half-close and its flow control", () => {
  const member = new FakeMember();
  const call = Object.assign(callOf({ certificate: "new" }, ""), { mustPostpone: () => true });
  const events: string[] = [];
  const stream = new ConfirmingStream(member, call, (inner) => ({
    ...noopStreamHandler,
    onMessage: (request) => void inner.writeInParts([request], 0),
    onHalfClose: () => void events.push(`${inner.mustPostpone?.(1, { onCapacity: () => {} })}`),
  }));

  sendToStream(stream, Buffer.from("request"));
  stream.onHalfClose();
  stream.fail(errInvalidAuthToken);
  member.reads[0]?.onReady();

  assert.deepEqual(
    { result: call.result, received: call.received, events },
    { result: "ok", received: "request", events: ["true"] },
  );

  stream.fail(errInvalidAuthToken);
  assert.equal(call.result, errInvalidAuthToken.message);
});
