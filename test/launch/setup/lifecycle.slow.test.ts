// Interrupted joins, restarts, departures, rotation and recovery of a cluster on the loopback
// interface.

import assert from "node:assert/strict";
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import type { Child, Environment } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { runSetup } from "../../../src/launch/setup/run.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";
import { send } from "../../../src/setup/request.ts";
import { noLoopbackReason } from "../../support/needs.ts";
import { serverEntry } from "../../support/paths.ts";
import { put, SecuredLoad, securedClient } from "../../support/securedLoad.ts";
import {
  exportedVariables,
  fails,
  printedToken,
  ready,
  SetupHost,
  succeeds,
  timeoutMs,
} from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";

const hosts = [new SetupHost(), new SetupHost(), new SetupHost(), new SetupHost()] as const;
const [a, b, c, d] = hosts;
after(() => Promise.all(hosts.map((host) => host.kill())));

const ports = await freePorts(8);
const portsOf = (host: SetupHost): readonly number[] => ports.slice(2 * hosts.indexOf(host));

const lastStarted = new Map<SetupHost, Child>();

function flagsOf(host: SetupHost, address = "127.0.0.1"): string {
  const [client, peer] = portsOf(host);
  const name = "abcd"[hosts.indexOf(host)];
  return `--advertise ${address} --name ${name} --client-port ${client} --peer-port ${peer}`;
}

function start(host: SetupHost, line: string, env: Environment = {}): Child {
  const child = host.quorlet(`${line} ${flagsOf(host)}`.split(" "), env);
  lastStarted.set(host, child);
  return child;
}

async function ctl(host: SetupHost, line: string, overrides: Environment = {}): Promise<string> {
  const printed = await succeeds(host.quorlet(["credentials", "root", "--out", tempDir()]));
  const env = {
    ...exportedVariables(printed),
    ETCDCTL_COMMAND_TIMEOUT: "50s",
    ETCDCTL_ENDPOINTS: `https://127.0.0.1:${portsOf(host)[0]}`,
    ...overrides,
  };
  return succeeds(host.spawn([process.execPath, serverEntry, ...line.split(" ")], env));
}

async function voters(host: SetupHost): Promise<string> {
  const rows = (await ctl(host, "member list")).split("\n");
  return rows
    .map((row) => /started, (\w),.*false$/.exec(row)?.[1] ?? row)
    .sort()
    .join("");
}

/** Runs a join until the cluster has accepted it, without starting its server. */
async function interrupt(host: SetupHost, line: string): Promise<void> {
  const [command = "", ...args] = `${line} ${flagsOf(host)}`.split(" ");
  await runSetup(command, [...args, "--data-dir", host.dataDir]).finally(() =>
    new LocalMember(host.dataDir).unlock(),
  );
}

function deleteDataExceptKeys({ dataDir }: SetupHost): void {
  for (const name of readdirSync(dataDir)) {
    if (name !== "quorlet-pki") rmSync(join(dataDir, name), { recursive: true });
  }
}

let token = printedToken(await ready(start(a, "init")));

test("init keeps the CAs while the member's data is missing", async () => {
  await a.kill();
  const data = join(a.dataDir, "member");
  const moved = join(a.dataDir, "moved");
  const authority = (): Buffer => readFileSync(join(a.dataDir, "quorlet-pki/peer-ca.pem"));
  const before = authority();

  renameSync(data, moved);
  await fails(start(a, "init"), /keys of a cluster but not its data/);

  renameSync(moved, data);
  await ready(start(a, "init"));
  assert.deepEqual(authority(), before);
});

test("an interrupted join resumes, with authentication enabled", async () => {
  for (const line of [
    "put greeting hello",
    "user add root --no-password",
    "user grant-role root root",
    "auth enable",
  ]) {
    await ctl(a, line);
  }

  await interrupt(b, `join ${token}`);
  await fails(start(b, "init"), /unfinished join/);

  await start(b, `join ${token}`).line({ pattern: /^Joining/, timeoutMs });
  await b.kill();

  await ready(start(b, `join ${token}`));
  assert.equal(await voters(b), "ab");
});

test("renewed credentials list the endpoints of all voters", async () => {
  const line = ["credentials", "root", "--out", tempDir()];
  const first = await succeeds(a.quorlet(line));
  assert.equal(exportedVariables(first).ETCDCTL_ENDPOINTS?.split(",").length, 2);
  assert.equal(await succeeds(a.quorlet(line)), first);

  await a.kill();
  assert.equal(await succeeds(a.quorlet(line)), first, "a stopped member keeps the list");
  await ready(start(a, "init"));
});

test("a read replica joins and serves reads", async () => {
  await ready(start(d, `join ${token} --read-replica`));
  assert.equal(await ctl(d, "get greeting"), "greeting\nhello");
});

test("the serve command restarts a read replica without join", async () => {
  await d.kill();
  await ready(d.quorlet([]));
  await succeeds(d.quorlet(["probe"]));
});

test("a new join from the same address removes an abandoned one", async () => {
  await interrupt(c, `join ${token}`);
  rmSync(c.dataDir, { recursive: true });
  await ready(start(c, "join", { QUORLET_JOIN_TOKEN: token }));
  assert.match(await ctl(c, "member list"), /started, c,.*false/);
});

test("the read replica is still a learner after a later join, and can leave", async () => {
  assert.match(await ctl(c, "member list"), /started, d,.*true/);
  await succeeds(d.quorlet(["leave"]));
  await d.kill();
  rmSync(d.dataDir, { recursive: true });
  assert.equal(await voters(c), "abc");
});

test("the same commands restart the cluster after the token is revoked", async () => {
  await succeeds(c.quorlet(["token", "revoke", token]));
  await Promise.all(hosts.map((host) => host.kill()));

  const members = [start(a, "init"), start(b, `join ${token}`), start(c, "join")];
  for (const member of members) {
    assert.doesNotMatch((await ready(member)).output, /qjt1|1 of 1 members|contradict/);
  }

  await fails(start(d, `join ${token}`), /token is revoked/);
  await fails(start(a, "init"), /in use/);
});

test("while a voter is down, a host can join, but no other voter can be removed", async () => {
  token = await succeeds(a.quorlet(["token", "create"]));
  await a.kill();

  await fails(start(d, `join ${token} --replace c`), /c is still running/);
  await fails(b.quorlet(["leave"]), /would have no quorum/);

  const file = join(tempDir(), "token");
  writeFileSync(file, `\ufeff${token}\r\n`, "utf16le");
  await ready(start(d, `join --token-file ${file}`));
  assert.equal(await voters(d), "abcd");
});

test("an interrupted replacement under the same name and address resumes", async () => {
  rmSync(a.dataDir, { recursive: true });
  await interrupt(a, `join ${token} --replace a`);
  await ready(start(a, `join ${token} --replace a`));
  assert.equal(await voters(a), "abcd");
});

test("the same command replaces a member that has lost its data again", async () => {
  await a.kill();
  deleteDataExceptKeys(a);
  await fails(a.quorlet([]), /keys of a cluster but not its data/);

  // The server alone completes a join that the cluster has accepted.
  await interrupt(a, `join ${token} --replace a`);
  await ready(a.quorlet([]));
  assert.equal(await voters(a), "abcd");
});

test("members leave, including the leader, and delete their keys", async () => {
  for (const host of [b, c, d, d]) {
    await succeeds(host.quorlet(["leave"]));
    // The member holds its ports and its directory lock until it exits.
    await lastStarted.get(host)?.ended({ timeoutMs });
    assert.doesNotMatch(readdirSync(join(host.dataDir, "quorlet-pki")).join(), /\.pem/);
  }

  assert.equal(await voters(a), "a");
  await fails(start(b, `join ${token}`), /was removed from its cluster/);
});

test("a snapshot contains no keys, and init adopts its restored data", async () => {
  const file = join(tempDir(), "snapshot");
  await ctl(a, `snapshot save ${file}`);
  assert.ok(!readFileSync(file).includes("PRIVATE KEY"));

  for (const host of [b, c]) rmSync(host.dataDir, { recursive: true });
  const url = `https://127.0.0.1:${portsOf(b)[1]}`;
  const flags = `--name b --initial-cluster b=${url} --initial-advertise-peer-urls ${url}`;
  await succeeds(b.quorlet(`snapshot restore ${file} ${flags}`.split(" ")));

  await ready(start(c, `join ${printedToken(await ready(start(b, "init")))}`));
  assert.equal(await ctl(c, "get greeting"), "greeting\nhello");
});

test("a host does not reuse the join tokens of its previous cluster", async () => {
  await a.kill();
  deleteDataExceptKeys(a);
  const fresh = await succeeds(b.quorlet(["token", "create"]));
  const before = await succeeds(b.quorlet(["token", "list"]));

  await ready(start(a, `join ${fresh}`));
  assert.equal(await succeeds(a.quorlet(["token", "list"])), before);
});

test("leave reports a missing quorum", async () => {
  await Promise.all([b.kill(), c.kill()]);
  await fails(a.quorlet(["leave"]), /cannot leave without a quorum/);
});

test("three hosts are operated under continuous writes, and no acknowledged write is lost", async (t) => {
  await Promise.all(hosts.map((host) => host.kill()));
  for (const host of hosts) rmSync(host.dataDir, { recursive: true, force: true });

  const trio = [a, b, c];
  const addresses = new Map(trio.map((host) => [host, "127.0.0.1"]));
  const endpointOf = (host: SetupHost): string => `${addresses.get(host)}:${portsOf(host)[0]}`;
  const run = (host: SetupHost, line: string): Promise<string> =>
    succeeds(host.quorlet(line.split(" ")));
  const runQuorlet = (host: SetupHost, line: string): Child => host.quorlet(line.split(" "));

  const running = new Map<SetupHost, Child>();
  const serve = async (host: SetupHost, child: Child): Promise<Child> => {
    running.set(host, child);
    return ready(child);
  };

  /** The systemd unit and the image start the server with the data directory alone. */
  const restart = async (host: SetupHost): Promise<void> => {
    await running.get(host)?.stop();
    await serve(host, host.quorlet([]));
  };

  const accepts = async (host: SetupHost, directory: string): Promise<boolean> => {
    const client = securedClient(endpointOf(host), directory);
    return put(client, "probe").finally(() => client.close());
  };

  const first = printedToken(await serve(a, runQuorlet(a, `init ${flagsOf(a)}`)));
  await Promise.all(
    [b, c].map((host) => serve(host, runQuorlet(host, `join ${first} ${flagsOf(host)}`))),
  );

  const app = tempDir();
  const leaver = tempDir();
  await succeeds(runQuorlet(a, `credentials app --out ${app}`));
  await succeeds(runQuorlet(a, `credentials leaver --out ${leaver}`));

  const load = new SecuredLoad(
    trio.map((host) => () => endpointOf(host)),
    app,
  );
  t.after(() => load.stop());

  const step = (
    name: string,
    body: () => Promise<void>,
    skip: string | false = false,
  ): Promise<void> => t.test(name, { skip }, () => body().then(() => load.progress()));
  await load.progress();

  await step("a revocation reaches a member that was down", async () => {
    assert.ok(await accepts(c, leaver));

    await running.get(c)?.stop();
    assert.match(await run(b, "credentials revoke leaver"), /member c does not respond/);

    await restart(c);
    for (const host of trio) assert.equal(await accepts(host, leaver), false);
  });

  await step("a replacement for a lost host receives the revocation", async () => {
    await a.kill();
    cpSync(a.dataDir, d.dataDir, { recursive: true });
    rmSync(a.dataDir, { recursive: true });

    await serve(a, start(a, `join ${await run(b, "token create")} --replace a`));
    assert.equal(await accepts(a, leaver), false);
    assert.ok(await accepts(a, app));
    assert.match(await run(b, "ca status"), /removed member may have the current CA keys/);
  });

  await step(
    "a host moves to another address",
    async () => {
      await running.get(c)?.stop();
      addresses.set(c, "127.0.0.2");
      await serve(c, c.quorlet(`join ${flagsOf(c, "127.0.0.2")}`.split(" ")));
      assert.match(await ctl(a, "member list"), /c, https:\/\/127\.0\.0\.2:/);
    },
    await noLoopbackReason(),
  );

  await step("clients renew their credentials during the overlap", async () => {
    load.credentials = await credentialsOf(b);
    await load.progress();
    await run(b, "ca finish");
  });

  await step(
    "a rotation resumes after a crash, and then rejects the lost host's keys",
    async () => {
      await c.kill();
      await fails(b.quorlet(["ca", "rotate", "--timeout", "1s"]), /c does not respond/);

      await b.kill();
      await Promise.all([restart(b), restart(c)]);
      await retryTransient(
        async () => assert.match(await run(a, "ca status"), /The members use/),
        "the rotation",
      );

      const stolen = new LocalMember(d.dataDir).pki;
      const ca = new LocalMember(a.dataDir).pki.read("peer-ca").cert;
      const url = `https://127.0.0.1:${portsOf(a)[1]}`;
      await assert.rejects(send({ url, ca, ...stolen.read("peer") }, "members"));

      const old = load.credentials;
      load.credentials = await credentialsOf(a);
      await load.progress();
      await run(c, "ca finish");
      for (const host of trio) assert.equal(await accepts(host, old), false);
    },
  );

  await step("a rotation of a healthy cluster fails no write", async () => {
    const { failures } = load;
    await run(a, "ca rotate --overlap 1h");
    await load.progress();
    assert.equal(load.failures, failures);
  });

  await step("the original join command restarts a member after the rotations", async () => {
    await running.get(b)?.stop();
    await serve(b, start(b, `join ${first}`));
  });

  await load.stop();
  t.diagnostic(`${await load.verify()} acknowledged writes are on all three members`);
});

async function credentialsOf(host: SetupHost): Promise<string> {
  const out = tempDir();
  await succeeds(host.quorlet(["credentials", "app", "--out", out]));
  return out;
}
