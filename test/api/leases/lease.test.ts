// The Lease service: requests become calls of the member, and its words become responses.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import type { StreamCall, StreamHandler } from "../../../src/api/call.ts";
import { Headers } from "../../../src/api/header.ts";
import { LeaseService } from "../../../src/api/leases/lease.ts";
import { CallObservers } from "../../../src/api/observers/callObservers.ts";
import { LeaseId, Revision } from "../../../src/base/brand.ts";
import { SortSteps } from "../../../src/base/collections/sortSteps.ts";
import {
  EtcdError,
  errLearnerRejects,
  errLeaseNotFound,
  errTooManyRequests,
} from "../../../src/base/errors.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { RenewSink, TimeToLiveCompletion } from "../../../src/member/leases/leaseRequests.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { callUnary, sendToStream } from "../../support/lentMessages.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";
import { FakeCall, FakeMember } from "../fakeMember.ts";

let member: FakeMember;
let service: LeaseService;
let renewals: { readonly id: LeaseId; readonly sink: RenewSink }[];
let ttlRequests: {
  readonly id: LeaseId;
  readonly keys: boolean;
  readonly done: TimeToLiveCompletion;
}[];
let listed: LeaseId[];

beforeEach(() => {
  member = new FakeMember();
  renewals = [];
  ttlRequests = [];
  listed = [];
  member.leases = {
    ttlSecMin: 2,
    pickId: () => LeaseId(77n),
    renew: (id, sink) => void renewals.push({ id, sink }),
    timeToLive: (id, { keys }, done) => void ttlRequests.push({ id, keys, done }),
    exists: () => true,
    hasManyKeys: () => false,
    list: () => listed,
    longList: () => undefined,
  };
  service = new LeaseService(
    member,
    new Headers(member),
    new Writer(),
    new CallObservers(member, () => ""),
  );
});

class FakeStream implements StreamCall {
  cancelled = false;
  backlogBytes = 0;
  readonly messages: string[] = [];

  metadata(): string | undefined {
    return undefined;
  }

  writeInParts = (): boolean => assert.fail("no message is long");

  write(message: Uint8Array): boolean {
    const { ID = "0", TTL = "0", header } = decodeMessage("LeaseKeepAliveResponse", message);
    const { revision } = header as { revision: string };
    this.messages.push(`${ID} for ${TTL} @${revision}`);
    return true;
  }

  end(): void {
    this.messages.push("end");
  }

  fail(error: EtcdError): void {
    this.messages.push(error.message);
  }
}

const responseOf = (call: FakeCall, type: string): Record<string, unknown> => {
  const [response] = call.responses;
  assert.ok(response instanceof Buffer, String(response));
  const { header: _, ...fields } = decodeMessage(type, response);
  return fields;
};

test("a grant is proposed with its lease ID and effective TTL", () => {
  const rows = [
    { asked: { TTL: 10, ID: 0 }, entered: { TTL: "10", ID: "77" } },
    { asked: { TTL: 1, ID: 5 }, entered: { TTL: "2", ID: "5" } },
    {
      asked: { TTL: -9, ID: "-9223372036854775808" },
      entered: { TTL: "2", ID: "-9223372036854775808" },
    },
    { asked: { TTL: "9223372036854775807", ID: "9223372036854775807" }, entered: undefined },
  ];

  for (const [i, { asked, entered }] of rows.entries()) {
    callUnary(service.grant, new FakeCall(), encodeMessage("LeaseGrantRequest", asked));

    const proposed = member.proposed[i];
    assert.equal(proposed?.kind, CommandKind.leaseGrant);
    const fields = decodeMessage("LeaseGrantRequest", proposed.body);
    if (entered !== undefined) assert.deepEqual(fields, entered);
    else assert.ok(Number(fields.TTL) > 9_000_000_000, "the log refuses it");
  }
});

test("a grant and a revoke return their applied outcomes", () => {
  const call = new FakeCall();
  callUnary(service.grant, call, encodeMessage("LeaseGrantRequest", { TTL: 10 }));
  const revision = Revision(9);
  member.proposed[0]?.completion.onOutcome({
    kind: "leaseGrant",
    revision,
    id: LeaseId(77n),
    ttlSec: 10,
  });
  assert.deepEqual(responseOf(call, "LeaseGrantResponse"), { ID: "77", TTL: "10" });

  const revoked = new FakeCall();
  const rejected = new FakeCall();
  for (const each of [revoked, rejected]) {
    callUnary(service.revoke, each, encodeMessage("LeaseRevokeRequest", { ID: "-1" }));
  }
  member.proposed[1]?.completion.onOutcome({ kind: "leaseRevoke", revision });
  member.proposed[2]?.completion.onOutcome({ kind: "rejected", error: errLeaseNotFound });
  assert.deepEqual(responseOf(revoked, "LeaseRevokeResponse"), {});
  assert.deepEqual(rejected.responses, [errLeaseNotFound]);
});

test("TimeToLive returns a lease's keys, and handles unknown leases and rejections", () => {
  const calls = [new FakeCall(), new FakeCall(), new FakeCall()];
  for (const call of calls) {
    callUnary(
      service.timeToLive,
      call,
      encodeMessage("LeaseTimeToLiveRequest", { ID: 5, keys: true }),
    );
  }

  const [first, second, third] = ttlRequests;
  assert.ok(first?.keys && first.id === 5n);

  first.done.onResponse({
    ttlSec: 7,
    grantedTtlSec: 10,
    keys: [Buffer.from("a"), Buffer.from("")],
  });
  second?.done.onResponse({ ttlSec: -1, grantedTtlSec: 0, keys: [] });
  third?.done.onRejected(errTooManyRequests);

  const [known, unknown, rejected] = calls;
  assert.ok(known && unknown && rejected);
  const keys = [Buffer.from("a"), Buffer.from("")];
  assert.deepEqual(responseOf(known, "LeaseTimeToLiveResponse"), {
    ID: "5",
    TTL: "7",
    grantedTTL: "10",
    keys,
  });
  assert.deepEqual(responseOf(unknown, "LeaseTimeToLiveResponse"), { ID: "5", TTL: "-1" });
  assert.deepEqual(rejected.responses, [errTooManyRequests]);
});

test("the lease list contains the member's leases in the same order", () => {
  listed = [LeaseId(9n), LeaseId(-1n)];
  const call = new FakeCall();

  callUnary(service.leases, call, new Uint8Array());

  assert.deepEqual(responseOf(call, "LeaseLeasesResponse"), {
    leases: [{ ID: "9" }, { ID: "-1" }],
  });
});

test("large lists of leases and of a lease's keys are sorted and sent in steps", () => {
  const random = new Prng(5);
  const count = 5_000;
  const finish = (call: FakeCall): void => {
    const [read] = member.longReads.splice(0);
    assert.ok(read);

    let steps = 0;
    do {
      assert.deepEqual(call.responses, []);
      read.onReady();
      steps++;
    } while (read.hasMore === true);

    assert.ok(steps > 9, `${steps} steps`);
    assert.ok(call.partBytesMax > 0);
  };

  const ends = Array.from({ length: count }, (_, i) => ({
    id: LeaseId(BigInt(i + 1)),
    endMs: random.integer(1e9),
  }));
  const at = (i: number) => ends[i] ?? assert.fail();
  const list = new SortSteps({ count, at, order: (a, b) => a.endMs - b.endMs });
  const open = mock.fn(() => list);
  member.leases = { ...member.leases, longList: () => open, hasManyKeys: () => true };

  const listing = new FakeCall();
  callUnary(service.leases, listing, new Uint8Array());
  assert.equal(open.mock.callCount(), 0, "a read that waits for its turn holds no list");

  finish(listing);
  const byEnd = ends.toSorted((a, b) => a.endMs - b.endMs).map(({ id }) => ({ ID: `${id}` }));
  assert.deepEqual(responseOf(listing, "LeaseLeasesResponse"), { leases: byEnd });

  const keys = Array.from({ length: count }, (_, i) => `k${(i * 7_919) % count}`);
  const order = (a: string, b: string): number => (a < b ? -1 : 1);
  let isHeld = false;
  const manyKeys = (): SortSteps<string> => {
    isHeld = true;
    const release = (): void => {
      isHeld = false;
    };
    return new SortSteps({ count, at: (i) => keys[i] ?? assert.fail(), order, release });
  };

  const requesting = new FakeCall();
  callUnary(
    service.timeToLive,
    requesting,
    encodeMessage("LeaseTimeToLiveRequest", { ID: 5, keys: true }),
  );
  ttlRequests[0]?.done.onResponse({ ttlSec: 7, grantedTtlSec: 10, keys: [], manyKeys });
  assert.equal(isHeld, false, "it is not its turn yet");

  finish(requesting);
  assert.equal(isHeld, false);
  const reported = keys.toSorted().map((key) => Buffer.from(key));
  assert.deepEqual(responseOf(requesting, "LeaseTimeToLiveResponse"), {
    ...{ ID: "5", TTL: "7", grantedTTL: "10" },
    keys: reported,
  });
});

test("lease methods reject malformed requests", () => {
  const { grant, revoke, timeToLive, leases } = service;
  for (const method of [grant, revoke, timeToLive, leases]) {
    const call = new FakeCall();
    callUnary(method, call, Buffer.from("0aff", "hex"));
    assert.ok(call.responses[0] instanceof EtcdError && call.responses[0].code === 13);
  }

  assert.equal(member.proposed.length, 0);
});

function opened(): { readonly stream: FakeStream; readonly handler: StreamHandler } {
  const stream = new FakeStream();
  return { stream, handler: service.keepAlive(stream) };
}

const keepAlive = (ID: number | string): Uint8Array =>
  encodeMessage("LeaseKeepAliveRequest", { ID });

test("keep-alive: each request gets a response, with TTL 0 for an unknown lease", () => {
  const { stream, handler } = opened();

  for (const id of [5, 6, "-1"]) sendToStream(handler, keepAlive(id));
  for (const { id, sink } of renewals) {
    sink.onRenewed(id, { ttlSec: id === 6n ? 0 : 10, revision: Revision(4) });
  }

  assert.deepEqual(stream.messages, ["5 for 10 @4", "6 for 0 @4", "-1 for 10 @4"]);
});

test("keep-alive: a half-closed stream ends after its last response", () => {
  const { stream, handler } = opened();

  sendToStream(handler, keepAlive(5));
  handler.onHalfClose();
  assert.deepEqual(stream.messages, []);

  renewals[0]?.sink.onRenewed(LeaseId(5n), { ttlSec: 10, revision: Revision(4) });
  assert.deepEqual(stream.messages, ["5 for 10 @4", "end"]);

  const idle = opened();
  idle.handler.onHalfClose();
  assert.deepEqual(idle.stream.messages, ["end"]);
});

test("keep-alive: a rejection ends the stream once, and later results are dropped", () => {
  const { stream, handler } = opened();
  for (const id of [5, 6, 7]) sendToStream(handler, keepAlive(id));

  renewals[0]?.sink.onRejected(errTooManyRequests);
  renewals[1]?.sink.onRejected(errTooManyRequests);
  renewals[2]?.sink.onRenewed(LeaseId(7n), { ttlSec: 10, revision: Revision(4) });
  sendToStream(handler, keepAlive(8));

  assert.deepEqual(stream.messages, [errTooManyRequests.message]);
  assert.equal(renewals.length, 3);
});

test("keep-alive: a cancelled stream gets no response, and a malformed request ends the stream", () => {
  const gone = opened();
  sendToStream(gone.handler, keepAlive(5));
  gone.handler.onCancel();
  renewals[0]?.sink.onRenewed(LeaseId(5n), { ttlSec: 10, revision: Revision(4) });
  assert.deepEqual(gone.stream.messages, []);

  const bad = opened();
  sendToStream(bad.handler, Buffer.from("0aff", "hex"));
  assert.match(bad.stream.messages[0] ?? "", /unmarshalling/);
});

test("a learner rejects keep-alive requests", () => {
  member.isLearner = true;
  assert.deepEqual(opened().stream.messages, [errLearnerRejects.message]);
});
