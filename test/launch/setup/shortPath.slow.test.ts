// `init --production`, `credentials --prefix`, a client's directory, and finding this host's
// member.
import assert from "node:assert/strict";
import { existsSync, renameSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Child, Environment } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { connectFromDirectory } from "../../../src/client.ts";
import { ownCtl, runPrinted } from "../../cli/testEnvironment.ts";
import { Lab, noLabReason } from "../../e2e/hosts/lab.ts";
import { serverEntry } from "../../support/paths.ts";
import {
  exportedVariables,
  fails,
  ready,
  SetupHost,
  succeeds,
} from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";

test("a production cluster gives an application access with one command", async (t) => {
  const host = new SetupHost();
  t.after(() => host.kill());
  const [clientPort, peerPort, plainPort] = await freePorts(3);
  const initLine = `init --production --advertise=127.0.0.1 --client-port=${clientPort} --peer-port=${peerPort} --quota-backend-bytes=900000000`;
  const init = initLine.split(" ");
  const first = await ready(host.quorlet(init));

  const asRoot = (line: string) => runPrinted(`quorlet ${line} --data-dir ${host.dataDir}`);
  const folder = tempDir();
  const issue = (name: string, prefix: string): Child =>
    host.quorlet(["credentials", name, `--prefix=${prefix}`, "--out", join(folder, name)]);
  const moved = join(folder, "moved");

  await t.test("init sets only what neither a flag nor the operator has set", async () => {
    assert.equal(await asRoot("config get retention"), "72h\n");
    assert.doesNotMatch(first.output, /Set storage-quota/);

    await asRoot("config set retention off");
    await first.stop();
    assert.doesNotMatch((await ready(host.quorlet(init))).output, /^(Set|Enabled) /m);
    assert.equal(await asRoot("config get retention"), "off\n");
  });

  await t.test("repeating credentials changes nothing, and no role is widened", async () => {
    await succeeds(issue("app", "/app/"));
    for (const line of ["role add shared", "user grant-role root shared"]) await asRoot(line);
    const before = await asRoot("auth status");

    assert.doesNotMatch(await succeeds(issue("app", "/app/")), /Warning/);
    await fails(issue("app", "/"), /exists with other permissions/);
    await fails(issue("shared", "/"), /exists with other permissions/);
    await fails(issue("other", ""), /must not be empty/);
    await fails(issue("root", "/a"), /cannot restrict/);

    assert.equal(await asRoot("auth status"), before);
    assert.equal(existsSync(join(folder, "shared")), false);
  });

  await t.test("credentials warns if a prefix overlaps that of another role", async () => {
    await succeeds(issue("shop2", "/shop2/"));
    assert.match(
      await succeeds(issue("shop", "/shop")),
      /\/shop includes \/shop2\/ of the role shop2/,
    );
    assert.match(await succeeds(issue("shop3", "/shop3/")), /\/shop of the role shop includes/);
  });

  await t.test(
    "credentials accepts --credentials, and lists the addresses of --out-endpoints",
    async () => {
      const admin = join(folder, "admin");
      const out = join(folder, "public");
      await succeeds(host.quorlet(["credentials", "root", "--out", admin]));
      const asAdmin = (line: string): Child =>
        host.spawn([
          process.execPath,
          serverEntry,
          "credentials",
          ...line.split(" "),
          `--credentials=${admin}`,
        ]);

      await fails(asAdmin(`shop --out ${out} --out-endpoints=http://lb:1`), /or https URLs/);

      const printed = await succeeds(
        asAdmin(`shop --out ${out} --out-endpoints=lb:1,https://lb:2`),
      );
      assert.equal(exportedVariables(printed).ETCDCTL_ENDPOINTS, "https://lb:1,https://lb:2");

      assert.match(await succeeds(asAdmin(`shop --out ${out}`)), /keeps its own.*=https:..lb:1,/s);
      await succeeds(asAdmin("revoke shop"));
    },
  );

  await t.test("the directory serves every client after it is moved", async () => {
    renameSync(join(folder, "app"), moved);
    await runPrinted(`quorlet --credentials ${moved} put /app/a 1`);

    using client = connectFromDirectory(moved);
    assert.equal((await client.get("/app/a"))?.text(), "1");
    await assert.rejects(client.get("/other"), /permission denied/);

    const printed = await succeeds(
      host.spawn([process.execPath, serverEntry, "credentials", "env", moved]),
    );
    const environment = exportedVariables(printed) as Record<string, string>;
    assert.ok(environment.ETCDCTL_ENDPOINTS);
    assert.equal((await ownCtl({ args: ["get", "/app/a"], environment })).stdout, "/app/a\n1\n");
  });

  await t.test("doctor says whether a backup is following", async () => {
    const args = ["doctor", "-w=json", "--data-dir", host.dataDir];
    const reports = (note: RegExp) =>
      retryTransient(async () => {
        const { notes, problems } = JSON.parse((await ownCtl({ tool: "quorlet", args })).stdout);
        assert.match(notes.join(), note);
        assert.doesNotMatch(JSON.stringify(problems), /backup/);
      }, `${note}`);

    await reports(/No backup is following/);

    const backup = host.quorlet(["backup", "run", "--to", join(folder, "backup")]);
    await reports(/A backup is following/);

    const run = async (line: string): Promise<string> =>
      (await ownCtl({ tool: "quorlet", args: [...line.split(" "), "--data-dir", host.dataDir] }))
        .stdout;
    await retryTransient(
      async () => assert.match(await run("lease list"), /^4241434b/m),
      "the lease",
    );
    await backup.stop();

    const dismissal = await retryTransient(async () => {
      const report = await run("doctor");
      assert.match(report, /^Problem: No backup is following the cluster, although/m);
      return /lease\s+revoke\s+\w+/.exec(report)?.[0] ?? assert.fail(report);
    }, "the problem");
    await run(dismissal.replace(/\s+/g, " "));
    await reports(/No backup is following/);
  });

  await t.test("credentials warns that earlier certificates gain the access too", async () => {
    await succeeds(host.quorlet(["credentials", "early", "--out", join(folder, "first")]));
    assert.match(await succeeds(issue("early", "/early/")), /earlier certificates/);
  });

  await t.test("without authentication, --prefix fails and changes nothing", async () => {
    const doctor = async (): Promise<string> =>
      (await ownCtl({ tool: "quorlet", args: ["doctor", "--data-dir", host.dataDir] })).stdout;
    assert.doesNotMatch(await doctor(), /Authentication is off/);

    for (const line of ["user delete app", "auth disable"]) await asRoot(line);
    assert.match(await doctor(), /Authentication is off/);

    const before = await asRoot("auth status");
    await fails(issue("late", "/late/"), /authentication is off.*auth enable --data-dir/s);
    assert.equal(await asRoot("auth status"), before);
    assert.equal(existsSync(join(folder, "late")), false);
  });

  await t.test("init names the clients that authentication locks out", async () => {
    for (const name of ["webshop", "idle", "former", "root"]) {
      await succeeds(host.quorlet(["credentials", name, "--out", join(folder, name)]));
    }
    await succeeds(host.quorlet(["credentials", "revoke", "former"]));
    for (const line of ["user add idle --no-password", "user grant-role idle shared"]) {
      await asRoot(line);
    }

    await host.kill();
    const plainUrl = `http://127.0.0.1:${plainPort}`;
    const member = host.quorlet([
      ...init,
      `--listen-client-urls=https://127.0.0.1:${clientPort},${plainUrl}`,
    ]);
    const { output } = await ready(member);

    assert.match(output, /no permissions:\n {2}idle\n {2}webshop\nThis command/);
    assert.ok(output.includes(`locks out the clients of ${plainUrl} `), output);
    assert.match(output, /Enabled authentication/);
  });
});

test("a command finds this host's member only at the default endpoint", {
  skip: noLabReason(),
}, async (t) => {
  // In its own network namespace, port 2379 belongs to this test.
  await using lab = await Lab.start(1);
  const host = new SetupHost(lab.on(1, []));
  t.after(() => host.kill());
  const run = (line: string, env: Environment = {}): Child =>
    host.spawn([process.execPath, serverEntry, ...line.split(" ")], {
      ETCD_DATA_DIR: host.dataDir,
      ...env,
    });

  const member = await ready(run("init --production --advertise=127.0.0.1"));
  await succeeds(run("put where production"));
  assert.match(await succeeds(run("defrag")), /https:/);

  const soon = { ETCDCTL_COMMAND_TIMEOUT: "500ms" };
  for (const line of [
    "ctl get where",
    "get where --endpoints=:2379",
    "get where --user=a:b",
    "check perf",
  ]) {
    await fails(run(line, soon), /deadline exceeded|no response/);
  }

  await fails(run("get where", { ...soon, ETCDCTL_ENDPOINTS: "" }), /no response/);
  for (const name of ["ETCDCTL_ENDPOINT", "QUORLET_NO_HOST_MEMBER"]) {
    await fails(run("get where", { ...soon, [name]: "1" }), /no response/);
  }
  assert.equal(await succeeds(run("get missing", { ETCDCTL_API: "3" })), "");

  const inShell = (...words: readonly string[]): Child =>
    host.spawn(words, {
      ...soon,
      ETCD_DATA_DIR: host.dataDir,
      Q: `${process.execPath} ${serverEntry}`,
    });
  for (const login of ["env missing", "env", "env ''", "env --typo", "app --ttl=x"]) {
    const script = `eval "$($Q credentials ${login})" || $Q get where`;
    await fails(inShell("sh", "-c", script), /no response from .*credentials-failed/);
  }

  const revoke =
    'eval "$($Q credentials env missing)"; ETCD_DATA_DIR=/none $Q credentials revoke app';
  await fails(inShell("sh", "-c", revoke), /a login has failed in this shell/);

  // A login is repeated with the variables of its first attempt, but only if they selected its
  // cluster.
  const logIn = `eval "$($Q credentials root --out ${join(tempDir(), "root")} --ttl=$TTL)"`;
  const retry = (first: string): Child =>
    inShell(
      "sh",
      "-c",
      `unset ETCDCTL_COMMAND_TIMEOUT; ${first}; TTL=1h; ${logIn} && $Q get where`,
    );

  const toRemote = `TTL=1h; ${logIn}; unset ETCD_DATA_DIR`;
  for (const first of [`TTL=x; ${logIn}; ${logIn}`, `${toRemote}; TTL=x; ${logIn}; ${logIn}`]) {
    assert.match(await succeeds(retry(first)), /^production$/m);
  }

  for (const other of [
    "$Q credentials env missing",
    "ETCD_DATA_DIR=/none $Q credentials app",
    "ETCDCTL_ENDPOINTS=unix:///dev/null/other $Q credentials app",
  ]) {
    const first = `${toRemote}; eval "$(${other})"; export ETCDCTL_COMMAND_TIMEOUT=100ms`;
    await fails(retry(first), /credentials-failed/);
  }

  const atTerminal = inShell("script", "-qec", "$Q member list --command-timeout=1m", "/dev/null");
  assert.match(await succeeds(atTerminal), /^Using the member on this host/);

  await member.stop();
  const etcd = join(tempDir(), "etcd");
  symlinkSync(serverEntry, etcd);
  // Plain etcd, without flags or variables, takes over the port.
  await ready(host.spawn(["env", "-C", tempDir(), process.execPath, etcd]));
  await succeeds(run("put where development"));

  await ready(
    run(
      "serve --listen-client-urls=https://127.0.0.1:3379 --listen-peer-urls=https://127.0.0.1:3380",
    ),
  );
  assert.match(await succeeds(run("get where")), /development/);
});
