// The limits of users, and the reports that name a client that is being slowed.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { connect } from "../../../src/client/connect.ts";
import { SlowedClients, slowedClientsMax } from "../../../src/member/slowedClients.ts";
import type { UnaryCall } from "../../../src/server/api/call.ts";
import { UserLimits } from "../../../src/server/api/userLimits.ts";
import { readUserLimits } from "../../../src/server/host/userLimitsFile.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { serveMember } from "../../support/servedMember.ts";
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
  assert.deepEqual([0, 0, 0, 500, 500].map(isServedAt), [true, true, false, true, false]);
  responseBytes = 400;
  assert.deepEqual([9_000, 11_900, 12_100].map(isServedAt), [true, false, true]);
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
