// Leases over gRPC, the same asked of Quorlet and of a real etcd; and their end, with its events.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { Prng } from "../../../src/base/prng.ts";
import { KeepAliveClient } from "../../support/clients/leaseClient.ts";
import { WatchClient } from "../../support/clients/watchClient.ts";
import { WireClient } from "../../support/clients/wireClient.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";
import { scaled } from "../../support/scale.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../support/servers/etcd.ts";
import { type RunningCluster, Server } from "../../support/servers/server.ts";
import { retryTransient } from "../../support/turns.ts";

const binary = findEtcd();
const skip = binary ? false : noEtcdReason;
const seed = Number(process.env.QUORLET_SEED ?? Date.now() % 1_000_000);
const int64Max = "9223372036854775807";
const int64Min = "-9223372036854775808";

interface Call {
  readonly method: string;
  readonly fields: object;
}

const types: Readonly<Record<string, readonly [string, string]>> = {
  "Lease/LeaseGrant": ["LeaseGrantRequest", "LeaseGrantResponse"],
  "Lease/LeaseRevoke": ["LeaseRevokeRequest", "LeaseRevokeResponse"],
  "Lease/LeaseTimeToLive": ["LeaseTimeToLiveRequest", "LeaseTimeToLiveResponse"],
  "Lease/LeaseLeases": ["LeaseLeasesRequest", "LeaseLeasesResponse"],
  "KV/Put": ["PutRequest", "PutResponse"],
  "KV/DeleteRange": ["DeleteRangeRequest", "DeleteRangeResponse"],
  "KV/Range": ["RangeRequest", "RangeResponse"],
  "KV/Txn": ["TxnRequest", "TxnResponse"],
};

type Response =
  { readonly rejection: string } | { readonly fields: Readonly<Record<string, unknown>> };

async function responseOf(client: WireClient, { method, fields }: Call): Promise<Response> {
  const [request = "", response = ""] = types[method] ?? [];
  const reply = await client.call(`/etcdserverpb.${method}`, encodeMessage(request, fields));
  return reply.kind === "error"
    ? { rejection: `${reply.code} ${reply.text}` }
    : { fields: decodeMessage(response, reply.message) };
}

interface Header {
  readonly revision?: string;
  readonly raft_term?: string;
}

/** The response as text, without what may differ: ids of the cluster, order of lists. */
function textOf(reply: Response): string {
  if ("rejection" in reply) return reply.rejection;
  const { header, keys, leases, ...rest } = reply.fields;
  const { revision }: Header = header ?? {};
  const sorted = [keys, leases].map((list) =>
    Array.isArray(list) ? list.map((each) => JSON.stringify(each)).sort() : list,
  );
  const plain = JSON.stringify([rest, sorted]).replaceAll(
    /"raft_term":"\d+"|"(member|cluster)_id":"\d+"/g,
    "",
  );
  return `@${revision} ${plain}`;
}

const send = async (client: WireClient, call: Call): Promise<string> =>
  textOf(await responseOf(client, call));

/**
 * A leader that comes gives each lease this much more than it had, at most: both have it from etcd.
 */
const leaderExtensionSec = 1;

/** One of the two compared servers. Remaining TTLs are checked against its own timing. */
class Side {
  readonly #grants = new Map<unknown, { readonly sentMs: number; readonly term: unknown }>();

  /** The response as text. The remaining TTL is checked against the grant and omitted. */
  async send(client: WireClient, call: Call): Promise<string> {
    const sentMs = performance.now();
    const reply = await responseOf(client, call);
    if ("rejection" in reply) return textOf(reply);

    const { header, ID, TTL, grantedTTL } = reply.fields;
    const { raft_term: term }: Header = header ?? {};
    if (call.method === "Lease/LeaseGrant") this.#grants.set(ID, { sentMs, term });
    if (call.method !== "Lease/LeaseTimeToLive" || TTL === "-1") return textOf(reply);

    const grant = this.#grants.get(ID) ?? assert.fail(`lease ${ID} was never granted`);
    const gone = Math.ceil((performance.now() - grant.sentMs) / 1000);
    const most = Number(grantedTTL) + (term === grant.term ? 0 : leaderExtensionSec);
    const from = Number(grantedTTL) - gone;
    const timeToLive = Number(TTL);
    assert.ok(
      timeToLive >= from && timeToLive <= most,
      `${TTL} of ${grantedTTL} s, at most ${gone} s later`,
    );
    return textOf({ fields: { ...reply.fields, TTL: "what is left" } });
  }
}

const grant = (ID: string | number, TTL: string | number): Call => ({
  method: "Lease/LeaseGrant",
  fields: { ID, TTL },
});

const revoke = (ID: string | number): Call => ({ method: "Lease/LeaseRevoke", fields: { ID } });

const timeToLive = (ID: string | number, { keys = false } = {}): Call => ({
  method: "Lease/LeaseTimeToLive",
  fields: { ID, keys },
});

const list: Call = { method: "Lease/LeaseLeases", fields: {} };

const put = (key: string, lease: string | number, more: object = {}): Call => ({
  method: "KV/Put",
  fields: { key: Buffer.from(key), value: Buffer.from("v"), lease, ...more },
});

const remove = (key: string): Call => ({
  method: "KV/DeleteRange",
  fields: { key: Buffer.from(key) },
});

const everything: Call = {
  method: "KV/Range",
  fields: { key: Buffer.from([0]), range_end: Buffer.from([0]) },
};

/** Granted for less than the shortest time: for that, then. */
const shortIds = [6, 7, 8];

const unusualCalls: readonly Call[] = [
  grant(5, 100),
  grant(5, 100),
  grant(5, "9000000001"),
  grant(-5, 100),
  grant(int64Max, 100),
  grant(int64Min, 100),
  grant(6, 0),
  grant(7, -1),
  grant(8, int64Min),
  grant(9, int64Max),
  grant(10, "9000000000"),
  grant(11, "9000000001"),
  timeToLive(10),
  timeToLive(0),
  timeToLive(int64Min, { keys: true }),
  timeToLive("-6", { keys: true }),
  revoke(0),
  revoke(-6),
  revoke(int64Min),
  revoke(int64Min),
  put("a", int64Max),
  put("a", -5),
  put("b", -5),
  put("b", 12),
  put("c", 0, { ignore_lease: true }),
  put("a", 5, { ignore_lease: true }),
  put("a", 0, { ignore_lease: true }),
  timeToLive(-5, { keys: true }),
  timeToLive(int64Max, { keys: true }),
  put("a", 0),
  timeToLive(-5, { keys: true }),
  remove("b"),
  timeToLive(-5, { keys: true }),
  {
    method: "KV/Txn",
    fields: {
      success: [
        { request_put: { key: Buffer.from("x"), lease: 5 } },
        { request_put: { key: Buffer.from("y"), lease: 999 } },
      ],
    },
  },
  {
    method: "KV/Txn",
    fields: {
      success: [
        { request_put: { key: Buffer.from("x"), lease: 5 } },
        { request_put: { key: Buffer.from("y"), lease: -5 } },
      ],
    },
  },
  everything,
  revoke(5),
  everything,
  revoke(int64Max),
];

/** Shared by all comparisons: both receive the same requests, so their states stay equal. */
const kept: { oracle?: ProcessCluster; subject?: ProcessCluster } = {};
const wanted = new Side();
const given = new Side();

before(async () => {
  if (binary) kept.oracle = await Etcd.start({ binary, flags: ["--unsafe-no-fsync"] });
  kept.subject = await Server.start({ members: 3 });
});

after(async () => {
  await kept.oracle?.[Symbol.asyncDispose]();
  await kept.subject?.stop();
});

function subjectOf(): ProcessCluster {
  return kept.subject ?? assert.fail("it runs");
}

function both(): { readonly oracle: ProcessCluster; readonly subject: ProcessCluster } {
  return { oracle: kept.oracle ?? assert.fail("it runs"), subject: subjectOf() };
}

test("unusual lease requests get the same responses as from etcd, on every member", {
  skip,
}, async () => {
  await compare(
    both(),
    unusualCalls.map((call, i) => ({ call, member: i % 3 })),
  );
});

test("random lease requests get the same responses as from etcd", { skip }, async (t) => {
  t.diagnostic(`seed ${seed}`);
  const random = new Prng(seed);

  const pick = <T>(...choices: readonly T[]): T =>
    choices[random.integer(choices.length)] ?? assert.fail("no choice");
  const id = (): string => pick("1", "2", "3", "-4", int64Max, int64Min, "0");
  const key = (): string => pick("a", "b", "c", "ab");

  const calls = Array.from({ length: scaled(200) }, () => {
    const call = pick<() => Call>(
      () =>
        grant(pick("1", "2", "3", "-4", int64Max, int64Min), pick("1000", "5000", "9000000001")),
      () => revoke(id()),
      () => timeToLive(id(), { keys: random.integer(2) === 0 }),
      () => list,
      () => put(key(), id(), { ignore_lease: random.integer(5) === 0 }),
      () => put(key(), pick("1", "2", "3")),
      () => remove(key()),
      () => everything,
    )();
    return { call, member: random.integer(3) };
  });

  const { oracle, subject } = both();
  for (const endpoint of [...oracle.endpoints, ...subject.endpoints]) await untilGone(endpoint);
  await compare({ oracle, subject }, calls);
});

/** The short leases of the test before end by themselves, on either side at a time of its own. */
async function untilGone(endpoint: string): Promise<void> {
  const client = new WireClient(endpoint);
  try {
    await retryTransient(async () => {
      const text = await send(client, list);
      assert.ok(!shortIds.some((id) => text.includes(`"${id}\\"`)), text);
    }, "short leases end");
  } finally {
    client.close();
  }
}

/** Time to live shows a member's own revision, which may be behind; a list, its own leases. */
const isLocal = ({ method }: Call): boolean =>
  method === timeToLive(0).method || method === list.method;

/** Local reads go to the member that acknowledged the last write. */
async function compare(
  { oracle, subject }: { oracle: RunningCluster; subject: RunningCluster },
  calls: readonly { readonly call: Call; readonly member: number }[],
): Promise<void> {
  const oracleClient = new WireClient(oracle.endpoints[0] ?? "");
  const clients = subject.endpoints.map((endpoint) => new WireClient(endpoint));
  try {
    let last = clients[0] ?? assert.fail("the cluster has no members");
    await send(last, everything);
    for (const [i, { call, member }] of calls.entries()) {
      const client = isLocal(call) ? last : clients[member];
      assert.ok(client);
      const want = await wanted.send(oracleClient, call);
      const got = await given.send(client, call);
      assert.equal(got, want, `seed ${seed}, request ${i}: ${JSON.stringify(call)}`);
      // A member can reject a request without having caught up.
      if (got.startsWith("@")) last = client;
    }
  } finally {
    for (const client of [oracleClient, ...clients]) client.close();
  }
}

async function keepAlives(endpoint: string): Promise<readonly string[]> {
  const wire = new WireClient(endpoint);
  await send(wire, grant(5, 100));
  await send(wire, grant(-6, 1));
  const streams = [
    new KeepAliveClient(endpoint),
    new KeepAliveClient(endpoint, { hasleader: "true" }),
  ];
  const [plain, withLeader] = streams;
  const bad = new KeepAliveClient(endpoint);

  try {
    assert.ok(plain && withLeader);
    for (const id of ["5", "999", "-6", "0", "5"]) {
      plain.send(id);
      await plain.awaitResponses(plain.responses.length + 1);
    }

    plain.halfClose();
    withLeader.halfClose();
    bad.sendBytes(Buffer.from("0aff", "hex"));
    const end = (await bad.awaitResponses(1))[0] ?? "";
    return [
      ...(await plain.awaitResponses(6)),
      ...(await withLeader.awaitResponses(1)),
      end.slice(0, 6),
    ];
  } finally {
    for (const stream of [...streams, bad]) stream.close();
    wire.close();
  }
}

test("keep-alive streams respond as in etcd, on every member", { skip }, async () => {
  const { oracle, subject } = both();
  const want = await keepAlives(oracle.endpoints[0] ?? "");
  for (const endpoint of subject.endpoints) assert.deepEqual(await keepAlives(endpoint), want);
});

test("keep-alives preserve a lease; on expiry, watchers see its keys deleted in one revision", async () => {
  const subject = subjectOf();
  const [first = "", second = "", third = ""] = subject.endpoints;
  const wire = new WireClient(first);
  const watch = new WatchClient(second);
  const stream = new KeepAliveClient(third);

  try {
    // Another test may have left it.
    await send(wire, revoke(5));
    await send(wire, grant(5, 2));
    const prefix = { key: Buffer.from("mine/"), range_end: Buffer.from("mine0") };
    for (const key of ["mine/b", "mine/a"]) await send(wire, put(key, 5));

    // A member that has not applied the puts yet would report them to the watcher.
    const reader = new WireClient(second);
    await send(reader, everything).finally(() => reader.close());
    watch.create(prefix);
    await watch.until("the watch", () => watch.responses.length === 1);

    const begunMs = performance.now();
    let renewedMs = begunMs;
    while (renewedMs - begunMs < 4_000) {
      renewedMs = performance.now();
      stream.send("5");
      const responses = await stream.awaitResponses(stream.responses.length + 1);
      assert.equal(responses.at(-1), "5 for 2");
    }

    const events = () => watch.responses.flatMap((reply) => reply.events ?? []);
    assert.equal(events().length, 0);

    await watch.until("the end of the lease", () => events().length === 2);
    const livedMs = performance.now() - renewedMs;
    assert.ok(livedMs >= 1_900, `${livedMs} ms after the last renewal was sent`);

    const seen = events().map(({ type, kv }) => `${type} ${kv?.key}`);
    assert.deepEqual(seen, ["1 mine/a", "1 mine/b"]);
    const [one, two] = events().map(({ kv }) => kv?.mod_revision);
    assert.equal(one, two, "one revision");

    stream.send("5");
    assert.equal((await stream.awaitResponses(stream.responses.length + 1)).at(-1), "5 for 0");
  } finally {
    wire.close();
    watch.close();
    stream.close();
  }
});
