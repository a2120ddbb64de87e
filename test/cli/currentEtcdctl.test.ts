// The flags, fields and columns of etcdctl 3.7, and the version that a member reports.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, test } from "node:test";
import { serveMember } from "../support/servers/servedMember.ts";
import { type OwnCall, ownCtl } from "./testEnvironment.ts";

const [current, former] = await Promise.all([
  serveMember(["--bcrypt-cost=4", "--quota-backend-bytes=100000000"]),
  serveMember(["--reported-version=3.5.30", "--max-learners=0"]),
]);
const directory = mkdtempSync(path.join(tmpdir(), "quorlet-etcdctl-"));
after(async () => {
  await Promise.all([current.stop(), former.stop()]);
  rmSync(directory, { recursive: true });
});

const columnsOf37 = { environment: { QUORLET_ETCDCTL_VERSION: "3.7" } };

const attempt = (line: string, call: Partial<OwnCall> = {}, member = current) =>
  ownCtl({ ...call, args: [...line.split(" "), `--endpoints=${member.endpoints.join()}`] });

async function run(line: string, call?: Partial<OwnCall>, member = current): Promise<string> {
  const { code, stdout, stderr } = await attempt(line, call, member);
  assert.equal(code, 0, `${line}: ${stderr}`);
  return stdout;
}

const cellsOf = (output: string): readonly string[] => output.replace(/\n$/, "").split(", ");

test("a member reports one version in its status, its version page and its metrics", async () => {
  const rows = [
    { member: current, version: "3.7.4", minor: "3.7" },
    { member: former, version: "3.5.30", minor: "3.5" },
  ];
  for (const { member, version, minor } of rows) {
    const url = `http://${member.endpoints[0]?.replace("http://", "")}`;
    assert.equal(cellsOf(await run("endpoint status", {}, member))[2], version);
    assert.deepEqual(await (await fetch(`${url}/version`)).json(), {
      etcdserver: version,
      etcdcluster: `${minor}.0`,
      storage: "3.5.0",
    });

    const metrics = await (await fetch(`${url}/metrics`)).text();
    assert.ok(metrics.includes(`etcd_server_version{server_version="${version}"} 1`));
    assert.ok(metrics.includes(`etcd_cluster_version{cluster_version="${minor}"} 1`));
    assert.match(metrics, /^etcd_network_known_peers\{Local="(\w+)",Remote="\1"\} 1$/m);
  }
});

test("the target of a downgrade precedes the reported version, and the status shows it", async () => {
  await run("downgrade validate 3.4", {}, former);
  assert.match((await attempt("downgrade validate 3.4")).stderr, /invalid downgrade target/);

  await run("downgrade enable 3.6");
  assert.deepEqual(cellsOf(await run("endpoint status", columnsOf37)).slice(-2), ["3.6.0", "true"]);

  await run("downgrade cancel");
  assert.deepEqual(cellsOf(await run("endpoint status", columnsOf37)).slice(-2), ["", "false"]);
});

test("--max-learners=0 rejects every learner", async () => {
  const line = "member add b --learner --peer-urls=http://127.0.0.1:1";
  assert.match((await attempt(line, {}, former)).stderr, /too many learner members/);
});

test("the columns are those of etcdctl 3.5 unless the variable selects 3.7", async () => {
  const usual = cellsOf(await run("endpoint status"));
  assert.deepEqual([usual.length, usual[4]], [10, "true"]);
  assert.equal(cellsOf(await run("endpoint hashkv")).length, 2);
  assert.equal(await run("version"), "etcdctl version: 3.5.30\nAPI version: 3.5\n");

  const newer = cellsOf(await run("endpoint status", columnsOf37));
  assert.deepEqual([newer.length, newer[3], newer[7], newer[8]], [16, "3.5.0", "100 MB", "true"]);
  assert.equal(cellsOf(await run("endpoint hashkv", columnsOf37)).length, 3);
  assert.equal(await run("version", columnsOf37), "etcdctl version: 3.7.4\nAPI version: 3.7\n");

  const invalid = await attempt("endpoint status", {
    environment: { QUORLET_ETCDCTL_VERSION: "4" },
  });
  assert.match(
    invalid.stderr,
    /invalid value "4" of QUORLET_ETCDCTL_VERSION: it must be 3.5 or 3.7/,
  );
});

test("the format fields has the sizes and the revision that etcdctl 3.7 prints", async () => {
  const status = await run("endpoint status -w fields");
  assert.match(status, /^"DBSizeInUse" : [1-9]\d*$/m);
  assert.match(status, /^"DBSizeQuota" : 100000000$/m);
  assert.equal(status.match(/Version/g)?.length, 1);

  assert.match(await run("endpoint hashkv -w fields"), /^"HashRevision" : 1$/m);
});

test("--hex prints hexadecimal IDs in the JSON of every member command", async () => {
  const added = JSON.parse(
    await run("member add b --learner --peer-urls=http://127.0.0.1:1 -w json --hex"),
  );
  const { ID } = added.member;
  assert.deepEqual(added.member, { ID, peerURLs: ["http://127.0.0.1:1"], isLearner: true });

  for (const line of [
    `member update ${ID} --peer-urls=http://127.0.0.1:2`,
    `member remove ${ID}`,
  ]) {
    const { header, members } = JSON.parse(await run(`${line} -w json --hex`));
    assert.deepEqual(header.cluster_id, added.header.cluster_id);
    assert.ok(members.some((member: { ID: string }) => member.ID === header.member_id));
  }

  const [listed] = JSON.parse(await run("member list -w json --hex")).members;
  assert.equal(listed.clientURLs.length, 1);
  assert.deepEqual(listed.clientURLS, listed.clientURLs);
});

test("etcdutl accepts --timeout before and after its command", async () => {
  const file = path.join(directory, "snapshot.db");
  await run(`snapshot save ${file}`);

  for (const args of [
    ["--timeout", "30s", "snapshot", "status", file],
    ["snapshot", "status", file, "--timeout=0"],
  ]) {
    const { stdout, stderr } = await ownCtl({ tool: "etcdutl", args, ...columnsOf37 });
    assert.equal(cellsOf(stdout).length, 5, stderr);
  }
});

test("options lists the global flags", async () => {
  assert.match(await run("options"), /^The following options can be passed.*--endpoints/s);
});

test("the role root has full access, whichever permissions are stored", async () => {
  await run("role add root");
  await run("role grant-permission root read a");

  const all = "\t[, <open ended>\n";
  assert.equal(await run("role get root"), `Role root\nKV Read:\n${all}KV Write:\n${all}`);
});

test("user passwd explains how to log in with the roles of a user without a password", async () => {
  await run("user add app --no-password");
  await run("role add app");
  await run("user grant-role app app");
  const line = "user passwd app --interactive=false";
  const input = "secret\n";

  const own = await attempt(line, { tool: "quorlet", input });
  assert.deepEqual([own.code, own.stdout], [1, ""]);
  assert.match(own.stderr, /^Error: no password is set, because the user app was created without/);

  const forScripts = await attempt(line, { input });
  assert.deepEqual([forScripts.code, forScripts.stdout], [0, "Password updated\n"]);
  assert.match(forScripts.stderr, /^Warning: no password is set/);

  const steps = [...own.stderr.matchAll(/^ {2}quorlet (.*) --endpoints=\S+$/gm)];
  for (const [, step = ""] of steps) await run(step, { input: "first\nfirst\n" });
  const forOther = "user passwd app-login --interactive=false";
  assert.equal(await run(forOther, { tool: "quorlet", input }), "Password updated\n");
  assert.equal(await run("user get app-login"), "User: app-login\nRoles: app\n");
});
