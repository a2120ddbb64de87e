// The limits of users, and the reports that name a client that is being slowed.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { UserLimits } from "../../../src/api/auth/userLimits.ts";
import type { UnaryCall } from "../../../src/api/call.ts";
import { connect } from "../../../src/client/connect.ts";
import { SlowedClients, slowedClientsMax } from "../../../src/member/slowedClients.ts";
import { readUserLimits } from "../../../src/server/host/userLimitsFile.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { serveMember } from "../../support/servers/servedMember.ts";
import { retryTransient } from "../../support/turns.ts";

const folder = tempDir();

function limitsFile(contents: string | Uint8Array): string {
  writeFileSync(join(folder, "limits.json"), contents);
  return join(folder, "limits.json");
}

test("a limited user is rejected and named, keeps its lease, and can be released at run time", async () => {
  const file = limitsFile('{"alice": {"bytesPerSecond": 1, "watchers": 1}}');
  await using member = await serveMember(["--bcrypt-cost=4", `--user-limits-file=${file}`]);
  const run = async (line: string): Promise<string> => {
    const args = [...line.split(" "), `--endpoints=${member.endpoint}`];
    const { stdout, stderr } = await ownCtl({ tool: "quorlet", args });
    return `${stdout}${stderr}`.replaceAll(/\s+/g, " ");
  };

  for (const user of ["root", "alice"]) {
    await run(`user add ${user}:secret`);
    await run(`user grant-role ${user} root`);
  }
  await run("auth enable");
  using root = connect(member.endpoints, { user: "root", password: "secret" });
  using alice = connect(member.endpoints, { user: "alice", password: "secret" });
  const { id } = await root.lease({ ttl: 600 });

  assert.equal(await run(`put a ${"v".repeat(1_000)} --user=alice:secret`), "OK ");
  assert.match(await run("get a --user=alice:secret"), /too many requests/);
  assert.equal(await alice.renewLease(id), 600);
  await root.put("a", "unlimited");

  await alice.watch("a").ready();
  await assert.rejects(alice.watch("b").ready(), /too many watchers/);
  await root.watch("b").ready();

  const report = /slowing user alice, which exceeds its limit/;
  assert.match(await run("doctor --user=root:secret"), report);
  assert.match(await run("top --once --user=root:secret"), report);

  limitsFile("{}");
  await retryTransient(async () => {
    assert.equal(await run("get a --user=alice:secret"), "a unlimited ");
  }, "the limits are reloaded");
});

test("a limited user can release a lock and resign as the Go client does, but delete nothing else", async () => {
  const file = limitsFile('{"alice": {"bytesPerSecond": 1}}');
  await using member = await serveMember(["--bcrypt-cost=4", `--user-limits-file=${file}`]);
  const post = async (path: string, body: object, token = ""): Promise<Record<string, unknown>> => {
    const url = `http://${member.endpoint}/v3/${path}?encoding=utf8`;
    const headers = token ? { authorization: token } : {};
    const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
    return (await response.json()) as Record<string, unknown>;
  };

  for (const name of ["root", "alice"]) {
    await post("auth/user/add", { name, password: "secret" });
    await post("auth/user/grant", { user: name, role: "root" });
  }
  await post("lease/grant", { ID: 0x4d, TTL: 600 });
  for (const key of ["lock/4d", "election/4d", "locks/name", "other"]) {
    await post("kv/put", { key, lease: 0x4d });
  }
  await post("kv/put", { key: "plain/4e" });
  await post("auth/enable", {});
  const token = `${(await post("auth/authenticate", { name: "alice", password: "secret" })).token}`;
  await post("kv/put", { key: "allowance", value: "v".repeat(1_000) }, token);

  const isServed = async (path: string, body: object): Promise<boolean> => {
    const { error } = await post(path, body, token);
    if (error !== undefined) assert.equal(error, "etcdserver: too many requests");
    return error === undefined;
  };
  const resign = (key: string, ...more: object[]): object => ({
    compare: [{ key, target: "VERSION", version: 1 }],
    success: [{ requestDeleteRange: { key } }, ...more],
  });
  const rows = [
    { path: "kv/deleterange", body: { key: "plain/4e" }, served: false },
    { path: "kv/deleterange", body: { key: "other", range_end: "p" }, served: false },
    { path: "kv/deleterange", body: { key: "other", prev_kv: true }, served: false },
    { path: "kv/txn", body: resign("other", { requestPut: { key: "more" } }), served: false },
    { path: "kv/deleterange", body: { key: "lock/4d" }, served: true },
    { path: "kv/deleterange", body: { key: "not applied yet/4d" }, served: true },
    { path: "kv/txn", body: resign("election/4d"), served: true },
    { path: "kv/txn", body: resign("locks/name"), served: true },
    { path: "lease/revoke", body: { ID: 0x4d }, served: true },
  ] as const;

  for (const { path, body, served } of rows) {
    assert.equal(await isServed(path, body), served, JSON.stringify(body));
  }
});

test("a rate allows a burst of one second, and a large response delays the next request", () => {
  let nowMs = 0;
  const limits = new UserLimits({ nowMs: () => nowMs }, () => {});
  limits.set(new Map([["alice", { requestsPerSecond: 2, bytesPerSecond: 100 }]]));
  const path = "/etcdserverpb.KV/Range";
  let responseBytes = 0;
  const respond = (call: UnaryCall): void => call.respond(new Uint8Array(responseBytes));
  const { unary } = limits.wrap("alice", { unary: new Map([[path, respond]]), stream: new Map() });

  const isServedAt = (atMs: number): boolean => {
    let isServed = false;
    nowMs = atMs;
    const call: Pick<UnaryCall, "respond" | "fail"> = {
      respond: () => {
        isServed = true;
      },
      fail: () => {},
    };
    unary.get(path)?.(call as UnaryCall, new Uint8Array());
    return isServed;
  };

  assert.equal(isServedAt(0), true);
  assert.equal(isServedAt(0), true);
  assert.equal(isServedAt(0), false);
  assert.equal(isServedAt(500), true);
  assert.equal(isServedAt(500), false);

  responseBytes = 400;
  assert.equal(isServedAt(9_000), true);
  assert.equal(isServedAt(11_900), false);
  assert.equal(isServedAt(12_100), true);
});

test("a file of limits may be UTF-16, and an invalid one is rejected with the reason", () => {
  const utf16 = Buffer.from('\ufeff{"é": {"watchers": 5}}\r\n', "utf16le");
  assert.deepEqual([...readUserLimits(limitsFile(utf16))], [["é", { watchers: 5 }]]);

  const rows = [
    ["", /limits\.json: .*JSON/],
    ["[]", /the file must be a JSON object/],
    ['{"a": 5}', /the limits of user "a" must be a JSON object/],
    ['{"a": {"watches": 5}}', /unknown limit "watches"/],
    ['{"a": {"watchers": 0}}', /must be a positive integer; received 0/],
  ] as const;
  for (const [text, reason] of rows) assert.throws(() => readUserLimits(limitsFile(text)), reason);
  assert.throws(() => readUserLimits(join(folder, "missing")), /missing: no such file/);
});

test("an invalid file stops the start with a message and no stack trace", async () => {
  await assert.rejects(serveMember([`--user-limits-file=${limitsFile("[]")}`]), (error: Error) => {
    assert.match(error.message, /the file must be a JSON object/);
    assert.doesNotMatch(error.message, /StartError/);
    return true;
  });
});

test("the client with the longest queue is reported for a limited time", () => {
  let nowMs = 0;
  const slowed = new SlowedClients({ nowMs: () => nowMs });
  const backlog = (client: string, count: number) => ({ client, count, cost: count });

  slowed.sample([backlog("light", 2)], "reads");
  slowed.sample([backlog("light", 9), backlog("heavy", 500)], "writes");
  assert.deepEqual(slowed.list(), [{ client: "heavy", reason: "writes" }]);

  nowMs = 31_000;
  assert.deepEqual(slowed.list(), []);

  for (let i = 0; i < 100; i++) slowed.add(`client ${i}`, "reads");
  assert.equal(slowed.list().length, slowedClientsMax);
});
