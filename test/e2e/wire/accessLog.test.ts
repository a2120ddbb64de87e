// The access log, for every protocol.
import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import type { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { connect } from "../../../src/client/connect.ts";
import { compare, op } from "../../../src/client/kv/txn.ts";
import { makeUsers, User } from "../../support/clients/user.ts";
import { WireClient } from "../../support/clients/wireClient.ts";
import { serveMember } from "../../support/servers/servedMember.ts";
import { turnsUntil } from "../../support/turns.ts";

const folder = tempDir();
const path = join(folder, "access");
const secret = "nobody-may-read-this";
let member: ProcessCluster;
let wire: WireClient;

before(async () => {
  const flags = ["--bcrypt-cost", "4", "--access-log", path, "--access-log-reads"];
  member = await serveMember(flags);
  wire = new WireClient(member.endpoint);
  await makeUsers(wire);
});

after(async () => {
  wire.close();
  await member[Symbol.asyncDispose]();
  rmSync(folder, { recursive: true });
});

type LogRecord = Readonly<Record<string, unknown>>;

/** The lines since the last question, as soon as there are so many that fit. */
let from = 0;
async function lines(
  count: number,
  isWanted: (line: LogRecord) => boolean,
): Promise<readonly LogRecord[]> {
  const read = (): readonly LogRecord[] => {
    const all = readFileSync(path, "utf8").split("\n").slice(0, -1);
    return all.slice(from).map((line) => JSON.parse(line));
  };

  await turnsUntil(() => read().filter(isWanted).length >= count, `${count} lines are told`);
  const found = read();
  from += found.length;
  return found.filter(isWanted);
}

/** What does not change from run to run. */
function plain({ time, remote, ...line }: LogRecord): LogRecord {
  assert.match(`${time}`, /^\d{4}-\d\d-\d\dT[\d:.]+Z$/);
  assert.match(`${remote}`, /^127\.0\.0\.1:\d+$/);
  return line;
}

test("writes on every protocol are logged with their user, keys, revision and outcome", async () => {
  const client = connect(member.endpoint, { user: "ann", password: "ann" });
  const ann = await new User(wire).logIn("ann");
  const value = Buffer.from(secret);

  await ann.put("a", { value });
  await client.put("w", secret);
  await assert.rejects(client.put("secret", secret));
  await client
    .txn()
    .if(compare("a").value("=", secret))
    .then(op.put("a", secret), op.delete("a"))
    .commit()
    .catch(() => {});
  await client.delete("a");

  const body = JSON.stringify({ key: "dw==", value: value.toString("base64") });
  const token = await ann.token("ann");
  const json = { method: "POST", body, headers: { authorization: token } };
  await (await fetch(`http://${member.endpoint}/v3/kv/put`, json)).text();

  const records = await lines(6, ({ method }) => /KV\/(Put|Txn|Delete)/.test(`${method}`));
  const put = { user: "ann", method: "KV/Put" };
  assert.deepEqual(records.map(plain), [
    { ...put, request: { key: "a" }, revision: 2, outcome: "OK" },
    { ...put, request: { key: "w" }, revision: 3, outcome: "OK" },
    {
      ...put,
      request: { key: "secret" },
      outcome: "PermissionDenied",
      error: "etcdserver: permission denied",
    },
    {
      user: "ann",
      method: "KV/Txn",
      request: {
        compare: [{ target: "VALUE", key: "a" }],
        success: [{ request_put: { key: "a" } }, { request_delete_range: { key: "a" } }],
      },
      outcome: "InvalidArgument",
      error: "etcdserver: duplicate key given in txn request",
    },
    {
      user: "ann",
      method: "KV/DeleteRange",
      request: { key: "a" },
      revision: 4,
      deleted: 1,
      outcome: "OK",
    },
    { ...put, request: { key: "w" }, revision: 5, outcome: "OK" },
  ]);
  client.close();
});

test("a lease revocation that deletes keys is logged", async () => {
  const ann = await new User(wire).logIn("ann");
  await ann.requestOk("Lease/LeaseGrant", "LeaseGrantRequest", { ID: 0xabc, TTL: 1 });
  await ann.put("w", { lease: 0xabc });

  const [expired] = await lines(1, ({ method }) => method === "lease expired");
  const { time, ...line } = expired ?? {};
  assert.deepEqual(line, { method: "lease expired", lease: "abc", keys: ["w"] });
});

test("reads and watches are logged when enabled", async () => {
  const ann = await new User(wire).logIn("ann");

  await ann.request("KV/Range", "RangeRequest", { key: Buffer.from([0xff, 0]) });
  const allowed = ann.watch("a");
  const denied = ann.watch("a", "z");
  for (const watch of [allowed, denied]) {
    await watch.next();
    watch.cancel();
  }

  const records = await lines(3, ({ method }) => /Range$|Watch$/.test(`${method}`));
  const outcomes = records.map(({ request, outcome, error }) => ({ request, outcome, error }));
  const reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
  const [read, ...watches] = outcomes;
  assert.deepEqual(read, {
    request: { key: "0xff00" },
    outcome: "PermissionDenied",
    error: "etcdserver: permission denied",
  });
  assert.deepEqual(
    new Set(watches),
    new Set([
      { request: { key: "a" }, outcome: "OK", error: undefined },
      { request: { key: "a", range_end: "z" }, outcome: "Canceled", error: reason },
    ]),
  );
});

test("the log contains every login, but no values or passwords", async () => {
  await new User(wire).request("Auth/Authenticate", "AuthenticateRequest", {
    name: "ann",
    password: secret,
  });

  const [login] = await lines(1, ({ outcome, method }) => {
    return method === "Auth/Authenticate" && outcome !== "OK";
  });
  assert.deepEqual(login?.request, { name: "ann" });

  assert.equal(readFileSync(path, "utf8").includes(secret), false);
  assert.equal(readFileSync(path, "utf8").includes(Buffer.from(secret).toString("base64")), false);
});
