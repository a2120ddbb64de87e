// backup run, list, restore and verify against clusters in this process.
import assert from "node:assert/strict";
import {
  copyFileSync,
  cpSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts } from "../../bench/harness/ports.ts";
import { ProcessCluster } from "../../bench/harness/processCluster.ts";
import { openArchive } from "../../src/backup/archive.ts";
import type { Chunks, Destination } from "../../src/backup/destination/destination.ts";
import { openDestination } from "../../src/backup/destination/open.ts";
import { encodeFile, manifestName, segmentName } from "../../src/backup/format.ts";
import type { Channel } from "../../src/client/connection/channel.ts";
import { Cluster, connect } from "../../src/quorlet.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { startMutualTls } from "../support/servers/mutualTls.ts";
import { retryTransient } from "../support/turns.ts";
import { quorlet, servedKeys, TestBackup } from "./support.ts";
import { startRunner, withoutHistoryId } from "./testRunner.ts";

const toTime = (timeMs: number): string => `--to-time=${new Date(timeMs).toISOString()}`;

async function startMember() {
  const cluster = await Cluster.start({ members: 1, auth: { bcryptCost: 4 } });
  const dispose = { [Symbol.asyncDispose]: () => cluster.close() };
  return { client: cluster.client(), endpoints: String(cluster.endpoints), ...dispose };
}

/** Every call starts a cluster with the same ID. */
async function restoreMember(file: string, member: ProcessCluster, bump: number): Promise<void> {
  await member.kill9();
  rmSync(member.dataDir(0), { recursive: true });
  const { name, peerUrl } = member.member(0);
  const { code, stderr } = await quorlet(
    ...["snapshot", "restore", file, `--bump-revision=${bump}`, `--data-dir=${member.dataDir(0)}`],
    ...[`--name=${name}`, `--initial-cluster=${name}=${peerUrl}`, "--initial-cluster-token=same"],
    `--initial-advertise-peer-urls=${peerUrl}`,
  );
  assert.equal(code, 0, stderr);
  await member.run(0);
}

describe("continuous backup", { concurrency: 3 }, () => {
  test("--to-time restores the state of that time, also in a period without writes", async () => {
    await using member = await startMember();
    const backup = new TestBackup();
    await using run = backup.start(member.endpoints);

    const states: { timeMs: number; keys: string[] }[] = [];
    for (const value of ["a", "b", "c"]) {
      await member.client.put("key", value);
      await backup.caughtUp();
      states.push({ timeMs: Date.now(), keys: await servedKeys(member.client) });
      await backup.caughtUp();
    }

    const { end } = await backup.caughtUp();
    const idle = await backup.caughtUp();
    assert.equal(idle.end.segment, end.segment, "no segment is stored without writes");
    await run.stop();

    for (const { timeMs, keys } of states) {
      assert.deepEqual(await backup.restoredKeys(toTime(timeMs)), keys);
    }
    assert.deepEqual(await backup.restoredKeys(toTime(idle.end.confirmedMs)), states[2]?.keys);
    assert.equal(statSync(backup.out).mode & 0o777, 0o600);

    const early = await backup.command("restore", "--to-time=1h");
    assert.match(early.stderr, /is not in the backup.\nThe first recoverable moment after it is/);
    const late = await backup.command("restore", "--to-revision=5");
    assert.match(late.stderr, /The last recoverable moment before it is revision 4 at/);
    assert.deepEqual(readdirSync(dirname(backup.out)), ["state.db"]);
  });

  test("writes during a downtime are backed up later, and --to-time does not guess their times", async () => {
    await using member = await startMember();
    const backup = new TestBackup();
    await using first = backup.start(member.endpoints);
    await backup.caughtUp();
    await member.client.put("before", "the stop");
    await first.stop();

    const before = await servedKeys(member.client);
    const stoppedMs = Date.now();
    const confirmedMs = (await backup.periods())[0]?.end.confirmedMs ?? assert.fail();
    for (const value of ["a", "b", "c"]) await member.client.put("during", value);
    await sleep(stoppedMs + 3_100 - Date.now());

    await using _ = backup.start(member.endpoints);
    assert.equal((await backup.caughtUp()).number, 1);

    assert.deepEqual(await backup.restoredKeys(), await servedKeys(member.client));
    assert.deepEqual(await backup.restoredKeys(toTime(confirmedMs + 2_000)), before);

    const { code, stderr } = await backup.command("restore", toTime(stoppedMs + 3_050));
    assert.equal(code, 1);
    assert.match(stderr, /^Error: the backup was stopped or disconnected from.*--to-revision 2 /);
  });

  test("doctor, and verify with a cluster, report a backup that stores nothing", async () => {
    await using member = await startMember();
    const backup = new TestBackup();
    const cluster = `--endpoints=${member.endpoints}`;
    let isReadOnly = false;
    const destination = (real: Destination): Destination =>
      Object.assign(Object.create(real), {
        list: real.list.bind(real),
        read: real.read.bind(real),
        remove: real.remove.bind(real),
        create: (name: string, content: Chunks) =>
          isReadOnly ? Promise.reject(new Error("EROFS")) : real.create(name, content),
      });
    const doctorReports = (text: RegExp): Promise<void> =>
      retryTransient(async () => {
        await sleep(250);
        assert.match((await quorlet("doctor", cluster)).stdout, text);
      }, `${text}`);

    await using _ = await startRunner(backup, [member.endpoints], { destination });
    await backup.caughtUp();
    assert.equal((await backup.command("verify", cluster)).code, 0);

    isReadOnly = true;
    await member.client.put("late", "1");
    await doctorReports(/^Problem: A backup is following the cluster, but is far behind/m);
    const behind = await backup.command("verify", cluster);
    assert.equal(behind.code, 1);
    assert.match(behind.stderr, /^Error: the backup is behind the cluster/);
    assert.equal((await backup.command("verify")).code, 0);

    const [closedPort] = await freePorts(1);
    const unknown = await backup.command("verify", `--endpoints=127.0.0.1:${closedPort}`);
    assert.equal(unknown.code, 1);
    assert.match(unknown.stderr, /^Error: cannot compare the backup with the cluster/);

    isReadOnly = false;
    await doctorReports(/A backup is following the cluster;/);
    assert.equal((await backup.command("verify", cluster)).code, 0);
  });

  test("doctor reports a backup that has disappeared, unless a process stands by", async () => {
    await using cluster = await Cluster.start({ members: 1 });
    const client = cluster.client();
    const backup = new TestBackup();
    const doctor = async (): Promise<string> =>
      (await quorlet("doctor", `--endpoints=${cluster.endpoints}`)).stdout;

    let connection: Channel | undefined;
    const channel = (real: Channel): Channel => {
      connection = real;
      return real;
    };
    const settings = { idleIntervalMs: 3_600_000 };
    await using _ = await startRunner(backup, cluster.endpoints, { channel, settings });
    await retryTransient(async () => assert.equal((await client.leases()).length, 1), "the lease");
    await using standby = await startRunner(backup, cluster.endpoints);
    await standby.logged(/standing by/);

    connection?.close();
    assert.match(await doctor(), /A backup is following the cluster;/);

    await standby.stop();
    assert.match(await doctor(), /^Problem: No backup is following the cluster, although/m);
  });

  test("a lease granted after the snapshot keeps its TTL, and its keys expire after a restore", async () => {
    await using member = await startMember();
    const backup = new TestBackup();
    await using run = backup.start(member.endpoints);
    await backup.caughtUp();

    const short = await member.client.lease({ ttl: 2 });
    const long = await member.client.lease({ ttl: 777, id: -5n });
    await member.client.put("short", "", { lease: short.id });
    await member.client.put("long", "", { lease: long.id });
    await run.stop();

    const ended = await member.client.lease({ ttl: 900 });
    const { header } = await member.client.put("ended", "", { lease: ended.id });
    await member.client.revokeLease(ended.id);

    await using _ = backup.start(member.endpoints);
    await backup.caughtUp();
    const { stderr } = await backup.command("restore", `--to-revision=${header.revision}`);
    assert.match(stderr, /get a TTL of 60 s \(1 in this file\)/);

    await using restored = await ProcessCluster.start({
      members: 1,
      prepare: (identity) => quorlet("snapshot", "restore", backup.out, ...identity),
    });
    const client = connect(restored.endpoints);
    after(() => client.close());
    assert.equal((await client.timeToLive(long.id)).grantedTtl, 777);
    assert.equal((await client.timeToLive(ended.id)).grantedTtl, 60);
    await retryTransient(async () => assert.equal(await client.get("short"), undefined), "expiry");
    assert.equal((await client.get("long"))?.lease, long.id);
  });

  test("a change to settings or quotas starts a snapshot, from which they are restored", async () => {
    await using member = await startMember();
    const backup = new TestBackup();
    await using run = backup.start(member.endpoints);
    await backup.caughtUp();

    await quorlet("config", "set", "retention", "72h", `--endpoints=${member.endpoints}`);
    await quorlet("quota", "set", "team/", "--keys=5", `--endpoints=${member.endpoints}`);
    await backup.until(
      "a snapshot has both",
      ({ snapshots }) => snapshots.at(-1)?.configVersion === 2,
    );

    assert.match(await run.stop(), /settings or quotas changed/);
    await backup.restoredKeys();
    for (const row of ["config/setting/retention72h", "config/quota/team/"]) {
      assert.ok(readFileSync(backup.out).includes(row), row);
    }
  });

  test("a change to users starts a snapshot, and only root may run a backup", async () => {
    await using member = await startMember();
    const where = `--endpoints=${member.endpoints}`;
    const backup = new TestBackup();
    await using run = backup.start(member.endpoints, "--user=root:secret");
    await backup.caughtUp();

    await quorlet("user", "add", "root:secret", where);
    await quorlet("user", "add", "guest:secret", where);
    assert.equal((await quorlet("auth", "enable", where)).code, 0);
    await quorlet("put", "key", "value", "--user=root:secret", where);
    await backup.until(
      "a snapshot has the users",
      ({ snapshots, end }) =>
        end.revision === 2 && /-on$/.test(snapshots.at(-1)?.authVersion ?? ""),
    );

    assert.match(await run.stop(), /users or roles changed/);
    assert.equal((await backup.restoredKeys()).length, 1);
    assert.ok(readFileSync(backup.out).includes("guest"));

    for (const flags of [[], ["--user=guest:secret"], ["--user=root:wrong"]]) {
      const denied = new TestBackup();
      const { code, stderr } = await denied.start(member.endpoints, ...flags).result;
      assert.equal(code, 1);
      assert.match(
        stderr,
        /^Error: .*(user name is empty|permission denied|authentication failed)/m,
      );
      assert.deepEqual(await denied.periods(), []);
    }
  });

  test("a backup connects with a client certificate, and logs why it cannot without one", async () => {
    const { cluster, variablesOf } = await startMutualTls({ members: 1 });
    after(() => cluster.close());
    const { ETCDCTL_ENDPOINTS, ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY } = variablesOf("root");
    const backup = new TestBackup();
    const tls = [`--cacert=${ETCDCTL_CACERT}`, `--cert=${ETCDCTL_CERT}`, `--key=${ETCDCTL_KEY}`];
    await using _ = backup.start(ETCDCTL_ENDPOINTS, ...tls);
    await backup.caughtUp();

    const stop = new AbortController();
    const { stderr } = await ownCtl({
      tool: "quorlet",
      args: new TestBackup().runArguments(ETCDCTL_ENDPOINTS),
      interrupted: stop.signal,
      onError: () => stop.abort(),
    });
    assert.match(stderr, /retrying .*connection=.*certificate/);
  });

  test("a compaction during a downtime is recorded as a gap", async () => {
    await using member = await startMember();
    const backup = new TestBackup();
    await using first = backup.start(member.endpoints);
    await backup.caughtUp();
    await first.stop();

    for (const value of ["a", "b", "c"]) await member.client.put("key", value);
    await member.client.compact(4);

    await using second = backup.start(member.endpoints);
    await backup.until("a second period began", ({ number }) => number === 2);

    assert.match(
      (await backup.command("list")).stdout,
      /^period 1: .*\n {2}from revision 1 .*\n {2}to {3}revision 1 .*\ngap: the history after revision 1 was compacted.*\nperiod 2: .*\n {2}from revision 4 /,
    );

    const { code, stderr } = await backup.command("restore", "--to-revision=3");
    assert.equal(code, 1);
    assert.match(stderr, /before it is revision 1 .*\n.*after it is revision 4 /);

    await member.client.delete("key");
    await second.stop();
    await member.client.compact(5, { physical: true });
    await using _ = backup.start(member.endpoints);
    assert.equal((await backup.caughtUp()).number, 2, "a compaction of stored writes is no gap");
  });

  test("a restore of the latest state warns if the period after a gap has no snapshot", async () => {
    await using member = await startMember();
    const backup = new TestBackup();
    await using run = backup.start(member.endpoints);
    const period = await backup.caughtUp();
    await run.stop();
    assert.equal((await backup.command("restore")).stderr, "");

    const destination = await openDestination(backup.directory, { write: true });
    const { manifest, manifestNumber } = await openArchive(destination);
    const periods = [period, { ...period, number: 2, gapReason: "a gap", snapshots: [] }];
    await destination.create(
      manifestName(manifestNumber + 1),
      encodeFile({ ...manifest, periods }),
    );

    for (const command of ["restore", "verify"]) {
      const { stderr } = await backup.command(command);
      assert.match(stderr, /^Warning: later writes are not recoverable: a gap, and period 2/);
    }
  });

  test("a restored cluster without a history ID starts a period, whatever its revision is", async () => {
    const flags = ["--initial-cluster-token=same"];
    await using member = await ProcessCluster.start({ members: 1, flags });
    const client = connect(member.endpoints, { retryForMs: 30_000 });
    after(() => client.close());
    const backup = new TestBackup();
    const empty = `${backup.out}.empty`;
    await quorlet("snapshot", "save", empty, `--endpoints=${member.endpoint}`);

    const deleted = "";
    const write = (value: string): Promise<unknown> =>
      value === deleted ? client.delete("key") : client.put("key", value);
    const histories = [
      { values: ["a", "b", "last"], bump: 0, reason: /^$/ },
      { values: ["a", "x", "last"], bump: 0, reason: /its revision 3 differs/ },
      { values: ["y", "x", "last", "more"], bump: 0, reason: /its revision 2 differs/ },
      { values: ["y"], bump: 0, reason: /its revision fell from 5 to 2/ },
      { values: [], bump: 1_001, reason: /compacted, or the cluster was restored/ },
      { values: ["a", "b", deleted], bump: 1_000, reason: /its revision 1002 differs/ },
      { values: ["a"], bump: 1_003, reason: /its revision 1004 differs/ },
    ];

    for (const [index, { values, bump, reason }] of histories.entries()) {
      if (index > 0) await restoreMember(empty, member, bump);
      for (const value of values) await retryTransient(() => write(value), "a write");
      await using _ = await startRunner(backup, member.endpoints, { channel: withoutHistoryId });

      const period = await backup.until("a period began", ({ number }) => number === index + 1);
      assert.match(period.gapReason, reason);
      const warning = new RegExp(index === 0 ? "^$" : `--period ${index} `);
      const { code, stderr } = await backup.command("restore");
      assert.match(stderr, warning);
      assert.equal(code, /fell/.test(period.gapReason) ? 1 : 0, stderr);
      assert.deepEqual(
        await backup.restoredKeys(`--period=${index + 1}`),
        await servedKeys(client),
      );
    }

    const ambiguous = await backup.command("restore", "--to-revision=4");
    assert.match(ambiguous.stderr, /occurs in periods 1, 2, .* select one with --period/);
    assert.deepEqual(await backup.restoredKeys("--to-revision=4", "--period=1"), [
      "key=last 2 4 3 0",
    ]);
  });

  test("the destination of another cluster is rejected unless its ID is confirmed", async () => {
    await using member = await startMember();
    await using other = await ProcessCluster.start({ members: 1 });
    const backup = new TestBackup();
    await using first = backup.start(member.endpoints);
    await backup.caughtUp();
    await first.stop();

    const files = readdirSync(backup.directory);
    const { code, stderr } = await backup.start(other.endpoint).result;
    assert.equal(code, 1);
    assert.deepEqual(readdirSync(backup.directory), files);

    const [, id] = /another cluster.* --new-cluster-id (\w+) /.exec(stderr) ?? assert.fail(stderr);
    await using _ = backup.start(other.endpoint, `--new-cluster-id=${id}`);
    await backup.until("the new cluster is backed up", ({ clusterId }) => clusterId === id);
  });

  test("two processes with retention share a destination, and one takes over from the other", async () => {
    await using member = await startMember();
    const backup = new TestBackup();
    writeFileSync(join(backup.directory, "notes.txt"), "kept");
    const flags = ["--snapshot-interval=30ms", "--keep-snapshots=2"];
    await using first = backup.start(member.endpoints, ...flags);
    await backup.caughtUp();
    await using second = backup.start(member.endpoints, ...flags);
    const writeUntil = (holds: (oldest: number) => boolean) =>
      retryTransient(async () => {
        await member.client.put("key", `${Math.random()}`);
        assert.ok(holds((await backup.periods())[0]?.snapshots[0]?.revision ?? 0));
      }, "old snapshots expired");

    await writeUntil((oldest) => oldest > 10);
    const logs = [await first.stop()];

    const { header } = await member.client.put("after", "the first process");
    await writeUntil((oldest) => oldest > header.revision);
    logs.push(await second.stop());
    assert.match(logs.join(), /standing by/);

    const [period, ...others] = await backup.periods();
    assert.deepEqual(others, []);
    const verified = await backup.command("verify");
    assert.equal(verified.code, 0, verified.stderr);

    const oldest = period?.snapshots[0]?.revision ?? 0;
    for (const revision of [oldest, period?.end.revision ?? 0]) {
      const keys = await backup.restoredKeys(`--to-revision=${revision}`);
      assert.deepEqual(keys, await servedKeys(member.client, revision));
    }

    const files = readdirSync(backup.directory);
    assert.ok(files.includes("notes.txt") && !files.includes(segmentName(1, 1)), `${files}`);
  });

  test("a damaged or missing file is named, with the last recoverable moment", async () => {
    await using member = await startMember();
    const intact = new TestBackup();
    await using run = intact.start(member.endpoints);
    await intact.caughtUp();
    for (const value of ["a", "b", "c"]) {
      await member.client.put("key", value);
      await intact.caughtUp();
    }
    await run.stop();

    const files = readdirSync(intact.directory);
    const snapshot = files.find((name) => name.startsWith("snapshot")) ?? "";
    const manifests = files.filter((name) => name.startsWith("manifest"));

    const flipByte = (path: string): void => {
      const bytes = readFileSync(path);
      bytes.writeUInt8(bytes.readUInt8(bytes.length >> 1) ^ 1, bytes.length >> 1);
      writeFileSync(path, bytes);
    };
    const damaged = (names: readonly string[], damage: (path: string) => void): TestBackup => {
      const copy = new TestBackup();
      cpSync(intact.directory, copy.directory, { recursive: true });
      for (const name of names) damage(join(copy.directory, name));
      return copy;
    };

    const damages = [
      flipByte,
      (path: string) => rmSync(path),
      (path: string) => writeFileSync(path, readFileSync(path).subarray(0, -1)),
      (path: string) => copyFileSync(join(dirname(path), segmentName(1, 1)), path),
    ];
    const expectations = [
      [segmentName(1, 2), "moment before it is revision 2 at"],
      [segmentName(1, 3), "moment before it is revision 3 at"],
      [snapshot, "No earlier moment"],
    ] as const;

    for (const damage of damages) {
      for (const [name, moment] of expectations) {
        const backup = damaged([name], damage);
        for (const command of ["verify", "restore"]) {
          const { code, stderr } = await backup.command(command);
          assert.equal(code, 1);
          assert.match(stderr, new RegExp(`^Error: ${name} is (damaged|missing).*\n.*${moment}`));
        }
        if (name !== snapshot) {
          assert.equal((await backup.restoredKeys("--to-revision=2")).length, 1);
        }
      }
    }

    const latest = await servedKeys(member.client);
    const withoutNewest = damaged(manifests.slice(-1), flipByte);
    assert.deepEqual(await withoutNewest.restoredKeys(), latest);
    assert.match((await withoutNewest.command("verify")).stderr, /manifest-\d+ is damaged/);

    const withoutManifests = damaged(manifests, (path) => rmSync(path));
    assert.match((await withoutManifests.start(member.endpoints).result).stderr, /are missing/);

    const newer = damaged([manifestName(10 ** 9)], (path) =>
      writeFileSync(path, Buffer.concat(encodeFile({ format: 3 }))),
    );
    assert.match((await newer.command("list")).stderr, /has format version 3/);
    assert.match((await newer.start(member.endpoints).result).stderr, /has format version 3/);

    const incomplete = damaged([segmentName(1, 2)], (path) => rmSync(path));
    assert.match((await incomplete.command("list")).stderr, /period 1 lacks segment-/);
    await using _ = incomplete.start(member.endpoints);
    await incomplete.until("a snapshot replaced it", ({ snapshots }) => snapshots.length === 2);
    assert.deepEqual(await incomplete.restoredKeys(), latest);
  });

  test("invalid flags are rejected before anything is read or written", async () => {
    const backup = new TestBackup();
    const rejected = [
      [["--to-time=", "--to-revision=1"], /cannot be used together/],
      [["--to-time="], /--to-time: a time must be/],
      [["--to-revision=0"], /--to-revision must be at least 1/],
      [[`--out=${backup.directory}`], /must be a regular file/],
      [[], /contains no backup/],
    ] as const;
    for (const [flags, message] of rejected) {
      assert.match((await backup.command("restore", ...flags)).stderr, message);
    }

    for (const flag of [
      "--keep-for=7",
      "--keep-for=-1h",
      "--keep-for=",
      "--keep-snapshots=0",
      "--flush-interval=0",
      "--idle-interval=1ms",
    ]) {
      assert.match(
        (await backup.start("127.0.0.1:0", flag).result).stderr,
        /^Error: --\S+ must be/m,
      );
    }

    for (const [flags, message] of [
      [["--include-cas"], /requires --key-file/],
      [["--include-cas", "--key-file=key.txt"], /requires --data-dir, or --cas-from/],
      [["--cas-from=host:1"], /must be used together/],
      [["--include-cas", "--key-file=k", "--cas-from=x", "--secret-file=s"], /must be HOST:PORT/],
      [["--cas-from=host:1", "--secret-file=secret"], /requires --include-cas/],
    ] as const) {
      assert.match((await backup.start("127.0.0.1:0", ...flags).result).stderr, message);
    }

    assert.deepEqual(readdirSync(backup.directory), []);
  });
});
