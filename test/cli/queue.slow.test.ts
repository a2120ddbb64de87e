// The commands for queues, against the jobs that the typed client has written.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { bytesToString } from "../../src/admin/text/byteStrings.ts";
import { Cluster, connect, op } from "../../src/quorlet.ts";
import { makeUsers, User } from "../support/clients/user.ts";
import { WireClient } from "../support/clients/wireClient.ts";
import { startCluster } from "../support/servers/pooledCluster.ts";
import { stableTiming } from "../support/timing.ts";
import { retryTransient } from "../support/turns.ts";
import { type OwnCall, ownCtl, runPrinted } from "./testEnvironment.ts";

const cluster = await startCluster({ members: 1 });
const client = connect(cluster.endpoints);
after(async () => {
  client.close();
  await cluster[Symbol.asyncDispose]();
});

const environment = { ETCDCTL_COMMAND_TIMEOUT: "60s" };
const holder = { ttl: 3_600, worker: "host-1:42", attemptsMax: 1 };

function run(args: readonly string[], changes: Partial<OwnCall> = {}) {
  const line = ["queue", `--endpoints=${cluster.endpoints.join()}`, ...args];
  return ownCtl({ tool: "quorlet", args: line, environment, ...changes });
}

async function succeed(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(args);
  assert.equal(code, 0, stderr);
  return stdout;
}

const readJson = async (...args: string[]) => JSON.parse(await succeed(...args, "-w", "json"));

async function addFailedJob(name: string, error = "it failed"): Promise<string> {
  const queue = client.queue(name);
  await queue.push("value");
  const job = await queue.take(holder);
  await job.fail(new Error(error));
  return job.id;
}

async function addInvalidJob(name: string): Promise<string> {
  const decode = (bytes: Uint8Array): number => JSON.parse(bytesToString(bytes));
  const queue = client.queue(name, { encode: (text: string) => text, decode });
  const id = await queue.push("no JSON");
  await queue.push("1");
  await (await queue.take(holder)).done();
  return id;
}

test("status and list show the jobs of each state, within 80 columns", async () => {
  const queue = client.queue("all");
  const error = "the server of the recipient has refused the message ".repeat(3).trim();
  const failed = await addFailedJob("all", error);
  const invalid = await addInvalidJob("all");
  const active = await queue.push("secret");
  await using _ = await queue.take(holder);
  const waiting = (await succeed("push", "all", "secret")).trim();
  const { id: delayed } = await readJson("push", "all", "secret", "--delay=1h");

  const counts = { waiting: 1, active: 1, delayed: 1, failed: 1, invalid: 1, idleWorkers: 0 };
  assert.deepEqual(await readJson("status", "all"), counts);
  assert.match(await succeed("status", "all"), /^WAITING .* IDLE WORKERS\n( +1){5} +0\n$/);
  assert.match(await succeed("status", "all", "-w", "fields"), /^"Waiting" : 1$/m);
  assert.doesNotMatch(await succeed("status", "all", "-w", "table"), /^.{81}/m);

  const text = await succeed("list", "all");
  const time = String.raw`\d{4}-\S+`;
  assert.match(text, new RegExp(`^ACTIVE .*SINCE\n${active} +1  ${time}\n  worker: host-1:42\n`));
  assert.match(text, new RegExp(`^FAILED .*SINCE\n${failed} +1  ${time}\n  error: `, "m"));
  assert.match(text, new RegExp(`^DELAYED .*DUE\n${delayed} +0  ${time}\n`, "m"));
  assert.ok(text.replace(/\s+/g, " ").includes(error));
  assert.doesNotMatch(text, /^.{81}|secret/m);

  const { jobs, next } = await readJson("list", "all");
  const ids = Object.fromEntries(jobs.map(({ state, id }: Record<string, string>) => [state, id]));
  assert.deepEqual(ids, { active, failed, invalid, delayed, waiting });
  assert.deepEqual(next, {});
  assert.ok(jobs[3].dueMs - jobs[0].since >= 3_600_000);
});

test("status counts an idle worker, and an unused queue has no jobs", async () => {
  assert.equal(await succeed("list", "idle"), "");
  assert.deepEqual(await readJson("list", "idle"), { jobs: [], next: {} });

  const taken = client.queue("idle").take(holder);
  await retryTransient(async () => {
    assert.equal((await readJson("status", "idle")).idleWorkers, 1);
  }, "the idle worker");

  await succeed("push", "idle", "-5");
  await using job = await taken;
  assert.equal(job.value, "-5");
});

test("the printed command and the position in JSON continue a list", async () => {
  const queue = client.queue("paged");
  const waiting = await Promise.all(Array.from({ length: 500 }, () => queue.push("")));
  const delayed = await Promise.all(
    [3, 2, 1].map((hours) => queue.push("", { delay: hours * 3_600 })),
  );
  const findIds = (text: string) => text.match(/r[\da-f]{12}-[\da-f-]+(?![\da-f@-])/g);

  assert.deepEqual(
    findIds(await succeed("list", "paged", "--state=waiting", "--limit=0")),
    waiting,
  );
  const first = await run(["list", "paged", "--state=waiting"]);
  assert.deepEqual(findIds(first.stdout), waiting.slice(0, 20));
  const second = await runPrinted(/quorlet queue .*/.exec(first.stderr)?.[0]);
  assert.deepEqual(findIds(second), waiting.slice(20, 40));

  const { next } = await readJson("list", "paged", "--limit=1");
  const rest = await readJson(
    "list",
    "paged",
    "--state=delayed",
    "--limit=2",
    "--after",
    next.delayed,
  );
  assert.deepEqual(findIds(JSON.stringify(rest.jobs)), [delayed[1], delayed[0]]);
  assert.deepEqual(rest.next, {});
});

test("push stores its input unchanged, and list prints no control character", async () => {
  const values = ['{"to":"Zoë"}', "a\r\n", "\x1b[2J\u009b\u202e", "\ufeffmark", "語".repeat(9_000)];
  for (const input of [...values, "\udcff\x00"]) {
    const { code, stderr } = await run(["push", "texts"], { input });
    assert.equal(code, 0);
    assert.equal(stderr.includes("byte order mark"), input.startsWith("\ufeff"));
  }

  const json = await succeed("list", "texts", "--values", "-w", "json");
  const { jobs } = JSON.parse(json);
  assert.equal(jobs.pop().valueBase64, "/wA=");
  assert.deepEqual(
    jobs.map(({ value }: { value: string }) => value),
    values,
  );

  const text = await succeed("list", "texts", "--values");
  const shown = ['{"to":"Zoë"}', '"a\\r\\n"', '"\\x1b[2J\\u009b\\u202e"', '"\\xff\\x00"'];
  for (const value of shown) assert.ok(text.includes(`  value:  ${value}\n`), value);
  assert.match(text, /^ +語{35}\n +… \(27000 bytes\)$/m);
  assert.doesNotMatch((text + json).replaceAll("\n", ""), /[\p{Cc}\u202e]/u);
});

test("an ID of another program is escaped, and accepted as it was printed", async () => {
  const key = Buffer.concat([Buffer.from("odd/failed-jobs/é\n"), Buffer.of(0xff)]);
  const note = JSON.stringify({ error: "\x1b[31m", since: Number.MAX_SAFE_INTEGER });
  await client.txn().then(op.put(key, note)).commit();

  const [, line = "", error] = (await succeed("list", "odd")).split("\n");
  const [id = ""] = line.split(" ");
  assert.equal(id, '"é\\n\\xff"');
  assert.equal(error, '  error:  "\\x1b[31m"');
  assert.equal(await succeed("discard", "odd", id), "1 job discarded\n");
});

test("retry and discard change only the failed and invalid jobs that are named", async () => {
  const failed = await addFailedJob("named");
  const kept = await addFailedJob("named");
  const invalid = await addInvalidJob("named");
  const waiting = await client.queue("named").push("");

  const { code, stdout, stderr } = await run(["discard", "named", waiting, failed, failed]);
  assert.equal(code, 1);
  assert.equal(stdout, "1 job discarded\n");
  assert.equal(stderr, `Error: no failed or invalid job has these IDs:\n  ${waiting}\n`);
  assert.deepEqual(await readJson("retry", "named", invalid), { retried: 1, missing: [] });

  const { jobs } = await readJson("list", "named");
  const states = jobs.map(({ state, id }: Record<string, string>) => `${state} ${id}`);
  assert.deepEqual(states, [`failed ${kept}`, `waiting ${invalid}`, `waiting ${waiting}`]);
});

for (const [action, waiting] of [
  ["retry", 41],
  ["discard", 0],
] as const) {
  test(`${action} --all selects all failed and invalid jobs`, async () => {
    await addInvalidJob(action);
    for (let i = 0; i < 40; i++) await addFailedJob(action);

    assert.match(await succeed(action, action, "--all"), /^41 jobs /);

    const counts = await client.queue(action).counts();
    assert.deepEqual([counts.waiting, counts.failed, counts.invalid], [waiting, 0, 0]);
  });
}

test("an invalid line is refused, and changes nothing", async () => {
  const id = await addFailedJob("bad");
  const { header } = await client.put("before", "");

  for (const [args, code, message] of [
    [["status"], 128, /takes the name of a queue/],
    [["status", "a", "b"], 128, /got 2 arguments/],
    [["push", "", "value"], 128, /must not be empty/],
    [["push", "bad"], 128, /the input is empty/],
    [["push", "bad", "two", "words"], 128, /got 3 arguments/],
    [["push", "bad", "value", "--delay=soon"], 128, /--delay must be/],
    [["push", "bad", "value", "--delay=-1s"], 128, /--delay must be/],
    [["push", "bad", "value", "--delay="], 128, /--delay must be/],
    [["push", "bad", "value", "-w", "table"], 4, /table not supported/],
    [["push", "bad", "x".repeat(1_600_000)], 1, /too large\n/],
    [["discard", "bad"], 128, /either IDs or --all/],
    [["discard", "bad", id, "--all"], 128, /either IDs or --all/],
    [["discard", "bad", id, "-w", "fields"], 4, /fields not supported/],
    [["list", "bad", "--state=done"], 128, /--state must be one of/],
    [["list", "bad", "--limit=-1"], 128, /--limit must not be negative/],
    [["list", "bad", `--after=${id}@`], 128, /--after requires --state/],
    [["list", "bad", "--state=delayed", `--after=${id}`], 128, /--after must be a position/],
  ] as const) {
    const result = await run(args);
    assert.equal(result.code, code, result.stderr);
    assert.match(result.stderr, message);
  }

  const changed = await client.getAll({ prefix: "bad/" }, { keysOnly: true });
  assert.ok(changed.pairs.every(({ modRevision }) => modRevision < header.revision));
  assert.equal((await client.queue("bad").counts()).failed, 1);
});

test("the states are completed", async () => {
  const args = ["__complete", "queue", "list", "mail", "--state", "f"];
  assert.equal((await ownCtl({ tool: "quorlet", args })).stdout, "failed\n");
});

test("a user needs only the permission for the prefix of the queue", async () => {
  await using own = await Cluster.start({
    members: 1,
    timing: stableTiming,
    auth: { bcryptCost: 4 },
  });
  const [endpoint = ""] = own.endpoints;
  const wire = new WireClient(endpoint);
  await makeUsers(wire);
  const root = await new User(wire).logIn("root");
  const perm = { permType: 2, key: Buffer.from("q/"), range_end: Buffer.from("q0") };
  const grant = { name: "r", perm };
  await root.requestOk("Auth/RoleGrantPermission", "AuthRoleGrantPermissionRequest", grant);
  wire.close();
  const asUser = (line: string) => {
    const args = ["queue", ...line.split(" "), `--endpoints=${endpoint}`, "--user=ann:ann"];
    return ownCtl({ tool: "quorlet", args, environment });
  };
  using worker = connect(endpoint, { user: "ann", password: "ann" });

  assert.equal((await asUser("push q value")).code, 0);
  for (const action of ["retry", "discard"]) {
    await (await worker.queue("q").take(holder)).fail("no");
    assert.match((await asUser("list q --values")).stdout, /value: {2}value/);
    assert.match((await asUser(`${action} q --all`)).stdout, /^1 job /);
  }
  assert.equal((await asUser("status q")).code, 0);

  const denied = await asUser("push secret value");
  assert.deepEqual([denied.code, denied.stderr], [1, "Error: etcdserver: permission denied\n"]);
});
