// Members in one thread that serve every method, with a user for each kind of permission.

import assert from "node:assert/strict";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Passwords } from "../../src/api/auth/passwords.ts";
import type { MethodTable, StreamCall, StreamHandler, UnaryCall } from "../../src/api/call.ts";
import { bindMethods } from "../../src/api/methods.ts";
import type { MemberId } from "../../src/base/brand.ts";
import { Histogram } from "../../src/base/collections/histogram.ts";
import type { EtcdError } from "../../src/base/errors.ts";
import type { Member } from "../../src/member/member.ts";
import { fencePath } from "../../src/protocol/ordering/fence.ts";
import { findMethod } from "../../src/protocol/proto/descriptors.ts";
import { historyIdPath } from "../../src/protocol/proto/historyCodec.ts";
import { encode } from "../../src/protocol/proto/message.ts";
import { CredentialMethods } from "../../src/server/enrollment/credentialMethods.ts";
import { withReflection } from "../../src/server/grpc/reflection.ts";
import { pageMethods } from "../../src/server/inspect/methods.ts";
import { DiskCounters } from "../../src/server/metrics/diskCounters.ts";
import { StageStreams } from "../../src/server/tracing/stageStreams.ts";
import { callUnary, sendToStream } from "../support/lentMessages.ts";
import { LocalCluster, type LocalOptions } from "../support/localCluster.ts";
import { decodeMessage } from "../support/messages.ts";
import { turnsUntil } from "../support/turns.ts";
import { message } from "./localServer.ts";
import { type Fields, leader, leases } from "./methodCases.ts";

const read = 0;
const write = 1;
const readWrite = 2;
const prefix = { key: "p/", range_end: "p0" };

/** Each user has a role of the same name. */
const permissions = {
  neighbour: [
    { permType: readWrite, key: "a", range_end: "p/" },
    { permType: readWrite, key: "p0", range_end: "z" },
  ],
  reader: [{ permType: read, ...prefix }],
  writer: [{ permType: write, ...prefix }],
  keyOwner: [{ permType: readWrite, key: "p/key" }],
  prefixOwner: [{ permType: readWrite, ...prefix }],
  root: [],
} as const;

export type CallerName = keyof typeof permissions | "anonymous" | "invalidToken";
export const users = Object.keys(permissions) as readonly CallerName[];

const passwords: Passwords = {
  hash: (_password, _call, done) => done(`$2a$04$${"b".repeat(53)}`),
  check: (_check, _call, done) => done(false),
};

export class RecordedCall implements UnaryCall, StreamCall {
  readonly backlogBytes = 0;
  readonly responseBytesMax = Number.POSITIVE_INFINITY;
  cancelled = false;
  /** "ok" after the first response, or the message of an error. */
  result: string | undefined;
  /** All responses, in latin1. */
  received = "";
  stream: StreamHandler | undefined;
  readonly #caller: CallerName;
  readonly #isWatch: boolean;

  constructor(caller: CallerName, path: string) {
    this.#caller = caller;
    this.#isWatch = path === "/etcdserverpb.Watch/Watch";
  }

  commonName = (): string | undefined => (users.includes(this.#caller) ? this.#caller : undefined);
  metadata = (name: string): string | undefined =>
    name === "token" && this.#caller === "invalidToken" ? "unknown.1" : undefined;
  mustWait = (): boolean => false;
  onCancel(): void {}
  respond = (bytes: Uint8Array): void => void this.write(bytes);
  respondInParts = (parts: readonly Uint8Array[]): void => void this.writeInParts(parts);
  writeInParts = (parts: readonly Uint8Array[]): boolean => this.write(Buffer.concat(parts));

  write(bytes: Uint8Array): boolean {
    const reason = this.#isWatch && decodeMessage("WatchResponse", bytes).cancel_reason;
    this.result ??= `${reason || "ok"}`;
    this.received += Buffer.from(bytes).toString("latin1");
    return true;
  }

  end(): void {
    this.result ??= "ended without a response";
  }

  fail(error: EtcdError): void {
    this.result = error.message;
  }

  close(): void {
    this.cancelled = true;
    this.stream?.onCancel();
  }
}

export class SecuredServer {
  readonly cluster: LocalCluster;
  readonly #methods: ReadonlyMap<MemberId, readonly MethodTable[]>;

  constructor(members = 1, options: LocalOptions = {}) {
    this.cluster = new LocalCluster(members, 1, { release: "0.8.0", ...options });
    this.cluster.tick(members > 1 ? 30 : 1);
    this.#methods = new Map([...this.cluster.members].map(([id, each]) => [id, methodsOf(each)]));
    for (const [path, fields] of setup()) {
      const call = this.send("anonymous", path, fields);
      this.cluster.settle();
      if (call.result === undefined) this.cluster.tick(2);
      assert.equal(call.result, "ok", path);
    }
  }

  send(
    caller: CallerName,
    path: string,
    fields: Fields,
    at = this.cluster.leader().id,
  ): RecordedCall {
    const call = new RecordedCall(caller, path);
    const table = this.#methods
      .get(at)
      ?.find((each) => each.unary.has(path) || each.stream.has(path));
    assert.ok(table, `${path} has no handler`);
    callUnary(table.unary.get(path), call, encodeRequest(path, fields));
    call.stream = table.stream.get(path)?.(call);
    sendToStream(call.stream, encodeRequest(path, fields));
    return call;
  }

  /** Runs the members until each call has a result, and closes the calls. */
  async finish(calls: readonly RecordedCall[]): Promise<void> {
    const isOpen = (): boolean => calls.some(({ result }) => result === undefined);
    for (let ticks = 0; ticks < 30 && (ticks === 0 || isOpen()); ticks++) {
      this.cluster.tick(1);
      await nextTurn();
    }
    // The dashboard's methods use real timers.
    await turnsUntil(() => !isOpen(), "every call has a result", 20_000).finally(() => {
      for (const call of calls) call.close();
    });
  }
}

function* setup(): Iterable<readonly [string, Fields]> {
  for (const ID of Object.values(leases)) {
    yield ["/etcdserverpb.Lease/LeaseGrant", { ID, TTL: 600 }];
  }
  yield ["/etcdserverpb.KV/Put", { key: leader.key, value: "hidden", lease: leader.lease }];
  yield ["/etcdserverpb.KV/Put", { key: "p/hidden", value: "hidden", lease: leases.ofHidden }];
  yield ["/etcdserverpb.KV/Put", { key: "p/key", value: "secret", lease: leases.ofKey }];
  yield ["/quorlet.Quota/Set", { prefix: "p/hidden", keys_max: 100 }];
  for (const [name, granted] of Object.entries(permissions)) {
    yield ["/etcdserverpb.Auth/UserAdd", { name, options: { no_password: true } }];
    yield ["/etcdserverpb.Auth/RoleAdd", { name }];
    yield ["/etcdserverpb.Auth/UserGrantRole", { user: name, role: name }];
    for (const perm of granted) yield ["/etcdserverpb.Auth/RoleGrantPermission", { name, perm }];
  }
  yield ["/etcdserverpb.Auth/AuthEnable", {}];
}

function methodsOf(member: Member): readonly MethodTable[] {
  const methods = bindMethods(member.service, undefined, { passwords });
  const { observers } = methods;
  const disk = new DiskCounters();
  const stages = new StageStreams({ name: "m", incarnation: 1, member, observers, disk, link: {} });
  // No call has a TLS socket, so none reaches the other parts.
  const parts = { issuer: { authorities: () => ({}) }, onRejected: () => {} };
  const credentials = new CredentialMethods(parts as never);
  return [
    withReflection(methods),
    methods.bindMore(() => stages.methods),
    methods.bindMore(credentials.tableFor),
    pageMethods({
      transport: "port",
      member,
      methods,
      clock: observers.clock,
      link: {},
      syncSec: new Histogram([1]),
      mayWrite: true,
      requestAction: undefined,
      onInternalError: assert.ifError,
    }),
  ];
}

function encodeRequest(path: string, fields: Fields): Uint8Array {
  const type = findMethod(path)?.request.name;
  if (type !== undefined) return encode(type, fields as Parameters<typeof encode>[1]);
  if (path === historyIdPath) return message(Number(fields.serializable));
  if (path === fencePath) return message(0, `${fields.session}`);
  if (path.includes("Reflection")) return message("", "", "kv.proto");
  return Buffer.from(/Inspect|Credentials/.test(path) ? JSON.stringify(fields) : "");
}
