// Every field of every request in the proto files must have an effect or a stated exemption. Two
// requests that differ in one field must differ in their response or in what reaches the member.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { mock, test } from "node:test";
import { inspect } from "node:util";
import protobuf from "protobufjs";
import type { Passwords } from "../../src/api/auth/passwords.ts";
import { bindMethods } from "../../src/api/methods.ts";
import { errCanceled } from "../../src/base/errors.ts";
import {
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeTxnRequest,
} from "../../src/protocol/proto/decodeRequests.ts";
import {
  type FieldDescriptor,
  FieldKind,
  findMessage,
  type MessageDescriptor,
  methodDescriptors,
} from "../../src/protocol/proto/descriptors.ts";
import { decodeAlarmRequest } from "../../src/protocol/proto/maintenanceCodec.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import type { Outcome } from "../../src/state/apply/outcome.ts";
import { decodeAuthChange } from "../../src/state/auth/changes.ts";
import { encodeMessage } from "../support/messages.ts";
import { FakeCall, FakeMember } from "./fakeMember.ts";

const exemptions: Readonly<Record<string, string>> = {
  "Election/Proclaim leader.name": "as in etcd, key and revision identify the leader",
  "Election/Resign leader.name": "as in etcd, key and revision identify the leader",
  "Election/Resign leader.lease": "as in etcd, resigning leaves the lease alone",
};

type Fields = Readonly<Record<string, unknown>>;

const key = Buffer.from("a");
const bcryptHash = `$2a$04$${"a".repeat(53)}`;

/** Values that make any request valid, with exceptions by message type. */
const common: Fields = {
  key,
  name: "root",
  user: "root",
  role: "root",
  ID: 1,
  peerURLs: ["http://a:1"],
};

const byType: Readonly<Record<string, Fields>> = {
  AuthUserAddRequest: { name: "new" },
  AuthenticateRequest: { password: "secret" },
  AlarmRequest: { action: 2 },
  RangeRequest: { sort_order: 1 },
  ConfigSetRequest: { name: "retention", text: "1h" },
  QuotaSetRequest: { prefix: key, bytes_max: 1 },
  DowngradeRequest: { version: "3.6" },
  LockRequest: { lease: 1 },
  CampaignRequest: { lease: 1 },
  LeaderKey: { lease: 1 },
  ProclaimRequest: { leader: { key, lease: 1 } },
};

/** Commands that enter the log as received count only with the fields that the applier decodes. */
const decoders: Partial<Record<CommandKind, (body: Uint8Array) => unknown>> = {
  [CommandKind.put]: decodePutRequest,
  [CommandKind.deleteRange]: decodeDeleteRangeRequest,
  [CommandKind.txn]: decodeTxnRequest,
  [CommandKind.compact]: decodeCompactionRequest,
  [CommandKind.alarm]: decodeAlarmRequest,
  [CommandKind.auth]: decodeAuthChange,
};

function otherValue({ name, kind }: FieldDescriptor): unknown {
  if (name === "hashedPassword") return btoa(bcryptHash);
  if (name === "sort_order") return "DESCEND";
  if (kind === FieldKind.string) return "http://b:1";
  if (kind === FieldKind.bytes) return Buffer.from("b");
  if (kind === FieldKind.message) return {};
  return kind === FieldKind.enumeration ? 1 : 7;
}

/** For each field, also of nested messages: its path, and two requests that differ only in it. */
function* variants(
  type: MessageDescriptor,
  parents: readonly MessageDescriptor[] = [],
): Generator<[string, Fields, Fields]> {
  for (const field of type.fields) {
    const { name, message, repeated } = field;
    // The target of a comparison selects the operand that counts.
    const target = field.oneof?.endsWith("target_union") ? field.number - 4 : 0;
    const base = { ...common, ...byType[type.name.replace(/.*\./, "")], target };
    const set = (value: unknown): Fields => ({ ...base, [name]: repeated ? [value] : value });

    if (!message?.fields.length || parents.includes(message)) {
      yield [name, base, set(otherValue(field))];
    } else {
      for (const [path, a, b] of variants(message, [...parents, type])) {
        yield [`${name}.${path}`, set(a), set(b)];
      }
    }
  }
}

function recordingMember(record: (...values: unknown[]) => number): FakeMember {
  const member = new FakeMember();
  const request = { name: "root", password: "", passwordHash: bcryptHash, hasNoPassword: false };
  member.auth.apply({ kind: "userAdd", request }, () => {});
  member.auth.apply({ kind: "roleAdd", name: "root" }, () => {});
  member.auth.apply({ kind: "userGrant", name: "root", role: "root" }, () => {});

  member.auth.prepare = (change) => {
    record(change);
    return {};
  };

  member.propose = (kind, body, completion) => {
    // The service itself handles `physical`, once the compaction is applied.
    if (kind === CommandKind.compact) {
      completion.onOutcome({ kind: "compact", revision: 1 } as Outcome);
    }
    record(kind, decoders[kind]?.(body) ?? body);
  };

  member.leases = {
    ...member.leases,
    renew: (id) => record(id),
    timeToLive: (id, options) => record(id, options),
  };

  const calls = {
    create: record,
    requestProgress: record,
    stall: record,
    drained: record,
    close: record,
  };
  member.watches = {
    open: () => ({
      ...calls,
      watchers: new Map(),
      clientWatcherCount: 0,
      cancel: (id) => record(id) > 0,
    }),
  };

  member.state.step = (read) => {
    record("request" in read && read.request);
    throw errCanceled;
  };

  return member;
}

function effectsOf(path: string, message: Uint8Array, isOverwritten = false): string {
  const effects: string[] = [];
  const record = (...values: unknown[]): number => effects.push(inspect(values, { depth: null }));
  const member = recordingMember(record);
  if (path.endsWith("Authenticate")) member.auth.apply({ kind: "enable" }, () => {});
  const passwords: Passwords = {
    hash: (password, _call, done) => done(`hash of ${password}`),
    check: (check) => record(check),
  };

  const { unary, stream } = bindMethods(member, undefined, { passwords });
  const call = Object.assign(new FakeCall(), {
    backlogBytes: 0,
    end: record,
    write: (bytes: Uint8Array) => record(bytes) > 0,
    writeInParts: () => assert.fail("no message is long"),
  });

  unary.get(path)?.(call, message);
  stream.get(path)?.(call).onMessage(message);
  if (isOverwritten) message.fill(0xff);
  for (const read of member.reads) read.onReady();
  for (const read of member.longReads) read.onReady();

  const { reads, ranges, txns, hashes, changes, transfers } = member;
  const responses = call.responses.map((one) => (one instanceof Error ? one.message : one));
  record(responses, reads.length, ranges, txns, hashes, changes, transfers);
  return effects.join("\n");
}

test("every request field has an effect or an exemption", () => {
  mock.method(Date, "now", () => 0);
  const ignored: string[] = [];

  for (const [path, { request }] of methodDescriptors()) {
    const effects = (fields: Fields): string =>
      effectsOf(path, encodeMessage(request.name, fields));
    for (const [field, a, b] of variants(request)) {
      assert.equal(effects(a), effects(a), "equal requests must have equal effects");
      if (effects(a) === effects(b)) ignored.push(`${path.replace(/.*\./, "")} ${field}`);
    }
  }

  assert.deepEqual(ignored.sort(), Object.keys(exemptions).sort());
});

test("no method uses the bytes of its request after it has returned", () => {
  mock.method(Date, "now", () => 0);
  for (const [path, { request }] of methodDescriptors()) {
    for (const [field, fields] of variants(request)) {
      const effects = (isOverwritten: boolean): string =>
        effectsOf(path, encodeMessage(request.name, fields), isOverwritten);
      assert.equal(effects(true), effects(false), `${path} ${field}`);
    }
  }
});

test("the protobuf definitions include every request field of the etcd3 package's rpc.proto", () => {
  const file = createRequire(import.meta.url).resolve("etcd3/proto/rpc.proto");
  const namespace = protobuf
    .parse(readFileSync(file, "utf8"), { keepCase: true })
    .root.lookup("etcdserverpb");
  assert.ok(namespace instanceof protobuf.Namespace);

  for (const type of namespace.nestedArray) {
    if (!(type instanceof protobuf.Type) || !/Request|Compare/.test(type.name)) continue;
    const { byNumber } = findMessage(`etcdserverpb.${type.name}`);
    for (const { id, name } of type.fieldsArray) {
      assert.equal(byNumber.get(id)?.name, name, type.name);
    }
  }
});
