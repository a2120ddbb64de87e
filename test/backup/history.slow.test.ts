// Which cluster may continue a backup, and what stays of the state before it.
import assert from "node:assert/strict";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { generateIdentity } from "age-encryption";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { openArchive } from "../../src/backup/archive.ts";
import type { Destination } from "../../src/backup/destination/destination.ts";
import { openDestination } from "../../src/backup/destination/open.ts";
import { withMethods } from "../../src/backup/destination/plain.ts";
import { recoveredClusterId } from "../../src/backup/lineage.ts";
import { errNoLeader } from "../../src/base/errors.ts";
import type { CallOptions } from "../../src/client/connection/channel.ts";
import { pause } from "../../src/client/connection/retry.ts";
import { Cluster } from "../../src/quorlet.ts";
import { retryTransient } from "../support/turns.ts";
import { servedKeys, TestBackup } from "./support.ts";
import {
  otherHost,
  startRunner,
  withChannelMethods,
  withIds,
  withoutHistoryId,
} from "./testRunner.ts";

async function startCluster(...keys: string[]) {
  const cluster = await Cluster.start({ members: 1 });
  const client = cluster.client();
  for (const key of keys) await client.put(key, "");
  return { client, endpoints: cluster.endpoints, [Symbol.asyncDispose]: () => cluster.close() };
}

async function hang({ signal }: CallOptions = {}): Promise<never> {
  await pause(3_600_000, signal);
  throw errNoLeader;
}

/** A destination whose user can be suspended between two requests. */
class Suspension {
  #resumed: Promise<void> = Promise.resolve();
  resume = (): void => {};

  readonly destination = (real: Destination): Destination =>
    withMethods(real, {
      has: async (name) => {
        await this.#resumed;
        return await real.has(name);
      },
      list: async (prefix) => {
        await this.#resumed;
        return await real.list(prefix);
      },
    });

  suspend(): void {
    this.#resumed = new Promise((resolve) => {
      this.resume = resolve;
    });
  }

  [Symbol.dispose](): void {
    this.resume();
  }
}

/** No test writes to these two. */
const [production, staging] = await Promise.all([startCluster("a"), startCluster("x", "y")]);
after(() => Promise.all([production, staging].map((one) => one[Symbol.asyncDispose]())));

describe("the history of a backup", { concurrency: 4 }, () => {
  for (const [name, changes] of [
    ["with a history ID", { channel: withIds() }],
    ["without a history ID", { channel: withoutHistoryId }],
  ] as const) {
    test(`the state before a cluster ${name} was emptied is held until it is released`, async () => {
      await using emptied = await startCluster();
      const backup = new TestBackup();
      await using first = await startRunner(backup, production.endpoints, changes);
      await backup.caughtUp();
      await first.stop();
      assert.match((await backup.command("release", "--period=1")).stderr, /has no held period/);

      const settings = { snapshotIntervalMs: 100, keepSnapshots: 1 };
      await using second = await startRunner(backup, emptied.endpoints, { ...changes, settings });
      await backup.until("a period began", ({ number }) => number === 2);
      await emptied.client.put("new", "");
      await backup.until("retention ran", ({ snapshots }) => snapshots[0]?.revision === 2);

      assert.deepEqual(
        await backup.restoredKeys("--period=1"),
        await servedKeys(production.client),
      );
      for (const flags of [
        [],
        [`--to-time=${new Date((await backup.caughtUp()).end.confirmedMs).toISOString()}`],
      ]) {
        const { stderr } = await backup.command("restore", ...flags);
        assert.match(stderr, /--period 1 selects the state before/);
      }

      assert.match((await backup.command("list")).stdout, /held: revision 2 /);
      await second.logged(/is held; run quorlet backup release/);
      assert.equal(second.runner.status.heldPeriods, 1);
      const wrong = await backup.command("release", "--period=2");
      assert.match(wrong.stderr, /must be a held period \(1\), but is 2/);

      await second.stop();

      await using third = await startRunner(backup, emptied.endpoints, { ...changes, settings });
      await backup.caughtUp();
      assert.equal((await backup.command("release", "--period=1")).code, 0);
      await retryTransient(
        () => assert.doesNotMatch(`${readdirSync(backup.directory)}`, /[a-z]-000001-/),
        "the period and its release were removed",
      );
      await third.stop();
    });

    test(`a second cluster ${name} does not take over from a running backup`, async () => {
      const backup = new TestBackup();
      await using first = await startRunner(backup, production.endpoints, changes);
      await backup.caughtUp();

      await using second = await startRunner(backup, staging.endpoints, changes);
      await second.logged(/this cluster is not backed up .* backs up a different cluster/);

      await first.stop();
      const { ageMs } = second.runner.status;
      await second.until("its age grows", (status) => status.ageMs > ageMs + 500);
      assert.equal(second.runner.status.state, "standby");
      assert.deepEqual(await backup.restoredKeys(), await servedKeys(production.client));
    });
  }

  test("a cluster that gets a history ID in an upgrade continues its period", async () => {
    await using cluster = await startCluster("a");
    const backup = new TestBackup();
    let historyId = "";
    const channel = withIds(() => ({ historyId }));
    await using _ = await startRunner(backup, cluster.endpoints, { channel });
    assert.equal((await backup.caughtUp()).historyId, undefined);

    historyId = "aa";
    await backup.until("it is recorded", (period) => period.historyId === "aa");

    historyId = "";
    await cluster.client.put("through a member that was rolled back", "");
    assert.equal((await backup.caughtUp()).number, 1);

    historyId = "bb";
    const { gapReason } = await backup.until("a period began", ({ number }) => number === 2);
    assert.match(gapReason, /history ID changed from aa to bb/);
  });

  test("a copy of the cluster cannot keep the backup of a process that was only suspended", async () => {
    await using original = await startCluster("a");
    await using copy = await startCluster("a");
    const channel = withIds(() => ({ historyId: "aa" }));
    const backup = new TestBackup();
    const suspension = new Suspension();
    const { destination } = suspension;
    await using _ = await startRunner(backup, original.endpoints, { channel, destination });
    using _resumes = suspension;
    await backup.caughtUp();

    suspension.suspend();
    await copy.client.put("of the copy", "");
    const settings = { idleIntervalMs: 3_600_000 };
    await using second = await startRunner(backup, copy.endpoints, { channel, settings });
    await backup.until("the copy took over", ({ end }) => end.revision === 3);

    await original.client.put("of the original", "");
    suspension.resume();
    await backup.until("the original took it back", ({ number }) => number === 2);
    await copy.client.put("again", "");
    await second.logged(/this cluster is not backed up/);

    assert.deepEqual(await backup.restoredKeys(), await servedKeys(original.client));
    assert.equal((await backup.periods())[0]?.heldRevision, 2);

    const foreign = /period 1 has the data of another cluster, .* --period 1 --to-revision 2 /;
    assert.match((await backup.command("list")).stderr, foreign);
    assert.match((await backup.command("restore", "--period=1")).stderr, foreign);
    assert.equal((await backup.command("restore", "--period=1", "--to-revision=2")).stderr, "");
  });

  test("a period that another cluster began is marked when the backup is taken back", async () => {
    const backup = new TestBackup();
    const channel = withIds();
    const suspension = new Suspension();
    const { destination } = suspension;
    await using _ = await startRunner(backup, production.endpoints, { channel, destination });
    using _resumes = suspension;
    await backup.caughtUp();

    suspension.suspend();
    await using _second = await startRunner(backup, staging.endpoints, { channel });
    await backup.until("the other cluster took over", ({ number }) => number === 2);

    suspension.resume();
    await backup.until("the original took it back", ({ number }) => number === 3);

    const { stderr } = await backup.command("restore", "--period=2", "--to-revision=3");
    assert.match(stderr, /period 2 has the data of another cluster/);
    assert.match((await backup.command("restore")).stderr, /--period 2 selects the other one/);
  });

  test("a process that lacks the new key does not continue from an older manifest", async () => {
    const older = await generateIdentity();
    const newer = await generateIdentity();
    const backup = new TestBackup();
    const keyFlag = (...keys: string[]): string => {
      const file = join(tempDir(), "key.txt");
      writeFileSync(file, keys.join("\n"));
      return `--key-file=${file}`;
    };

    for (const flag of [keyFlag(older), keyFlag(newer, older)]) {
      await using running = backup.start(production.endpoints, flag);
      const startMs = Date.now();
      await retryTransient(async () => {
        const { stdout } = await backup.command("list", flag, "--write-out=json");
        assert.ok(Date.parse(JSON.parse(stdout).periods[0].to.time) > startMs);
      }, "the backup is running");
      await running.stop();
    }

    const names = readdirSync(backup.directory);
    await using stale = backup.start(production.endpoints, keyFlag(older));
    assert.match((await stale.result).stderr, /not encrypted with a key in .* add the new one/);
    assert.deepEqual(readdirSync(backup.directory), names);
  });

  test("a recovered cluster continues the backup, but not while the original one is backed up", async () => {
    const backup = new TestBackup();
    await using first = await startRunner(backup, production.endpoints);
    await backup.caughtUp();

    const { manifest } = await openArchive(await openDestination(backup.directory));
    const clusterId = recoveredClusterId(manifest);
    const channel = withIds(() => ({ clusterId }));

    await using drill = await startRunner(backup, staging.endpoints, { channel });
    await drill.logged(/this cluster is not backed up/);

    await Promise.all([drill.stop(), first.stop()]);
    await using _ = await startRunner(backup, staging.endpoints, { channel });
    await backup.until("it continues", (period) => period.clusterId === clusterId.toString(16));
    assert.equal((await backup.periods())[0]?.heldRevision, 2);
  });

  test("a drill cannot write to its backup, even if its ID is confirmed", async () => {
    const backup = new TestBackup();
    await using first = await startRunner(backup, production.endpoints);
    await backup.caughtUp();
    await first.stop();

    const names = readdirSync(backup.directory);
    const { manifest } = await openArchive(await openDestination(backup.directory));
    const clusterId = recoveredClusterId(manifest, "drill");
    const changes = {
      channel: withIds(() => ({ clusterId })),
      newClusterId: clusterId.toString(16),
    };

    await using drill = await startRunner(backup, staging.endpoints, changes);
    assert.match(`${await drill.ended}`, /with --drill, so it must not be backed up there/);
    assert.deepEqual(readdirSync(backup.directory), names);
  });

  test("an original that returns is backed up again, and restores name the other cluster", async () => {
    const backup = new TestBackup();
    await using first = await startRunner(backup, production.endpoints);
    await backup.caughtUp();
    await first.stop();

    const { manifest } = await openArchive(await openDestination(backup.directory));
    const clusterId = recoveredClusterId(manifest);
    const channel = withIds(() => ({ clusterId }));
    await using recovered = await startRunner(backup, staging.endpoints, { channel });
    await backup.until("the recovered cluster took over", ({ number }) => number === 2);
    const during = `--to-time=${new Date((await backup.caughtUp()).end.confirmedMs).toISOString()}`;

    await using early = await startRunner(backup, production.endpoints);
    await early.logged(/not backed up .* stop that process and restart this one/);
    await early.logged(/\(\w+, while this one is \w+\).* shut down this cluster if that one has/);
    await Promise.all([early.stop(), recovered.stop()]);

    await using _ = await startRunner(backup, production.endpoints);
    const { gapReason } = await backup.until("it has returned", ({ number }) => number === 3);
    assert.match(gapReason, /the cluster of period 1 returned/);
    assert.match((await backup.command("restore")).stderr, /^Error: --period is required/);
    assert.deepEqual(await backup.restoredKeys("--period=3"), await servedKeys(production.client));
    assert.deepEqual(await backup.restoredKeys("--period=2"), await servedKeys(staging.client));

    for (const command of ["restore", "list", "verify"]) {
      assert.match((await backup.command(command)).stderr, /two clusters .* --period 2 selects/);
    }

    for (const period of [1, 2]) await backup.command("release", `--period=${period}`);
    assert.equal((await backup.command("restore")).stderr, "");
    const { stderr } = await backup.command("restore", during);
    assert.match(stderr, /two clusters .* --period 3 selects/);
  });

  test("a process that has not reached its cluster reports the age of the stored backup", async () => {
    const backup = new TestBackup();
    await using first = await startRunner(backup, production.endpoints);
    await backup.caughtUp();
    await first.stop();

    const hourMs = 3_600_000;
    await using second = await startRunner(backup, production.endpoints, {
      channel: (real) =>
        withChannelMethods(real, { unary: (_path, _request, options) => hang(options) }),
      runtime: otherHost(() => hourMs),
    });

    await second.until("it has read the backup", ({ revision }) => revision > 0);
    assert.ok(second.runner.status.ageMs >= hourMs);
  });

  test("a compaction in the same history is a gap without a hold, unless another host finds it", async () => {
    await using cluster = await startCluster();
    const backup = new TestBackup();
    await using first = await startRunner(backup, cluster.endpoints);
    await backup.caughtUp();
    await first.stop();

    for (const key of ["a", "b"]) await cluster.client.put(key, "");
    await cluster.client.compact(3);
    await using second = await startRunner(backup, cluster.endpoints);
    await backup.until("a period began", ({ number }) => number === 2);
    await second.stop();

    for (const key of ["a", "b"]) await cluster.client.put(key, "");
    await cluster.client.compact(5);
    await using _ = await startRunner(backup, cluster.endpoints, { runtime: otherHost() });
    await backup.until("a period began", ({ number }) => number === 3);

    const held = (await backup.periods()).map(({ heldRevision = 0 }) => heldRevision);
    assert.deepEqual(held, [0, 3, 0]);
  });

  test("a writer whose destination is replaced by another backup ends without changing it", async () => {
    await using cluster = await startCluster("a");
    const share = new TestBackup();
    const mountPoint = new TestBackup();
    await using first = await startRunner(share, cluster.endpoints);
    await share.caughtUp();
    await first.stop();

    const before = readdirSync(share.directory);
    const mounted = await openDestination(share.directory);
    let isMounted = false;
    const destination = (real: Destination): Destination => {
      const current = (): Destination => (isMounted ? mounted : real);
      return {
        location: real.location,
        has: (name) => {
          isMounted ||= mounts;
          return current().has(name);
        },
        list: (prefix) => current().list(prefix),
        read: (name) => current().read(name),
        create: (name, content) => current().create(name, content),
        remove: (name) => current().remove(name),
      };
    };
    let mounts = false;

    await using second = await startRunner(mountPoint, cluster.endpoints, { destination });
    await mountPoint.caughtUp();

    mounts = true;
    await cluster.client.put("b", "");

    assert.match(`${await second.ended}`, /now holds a different backup/);
    assert.deepEqual(readdirSync(share.directory), before);
  });

  test("a standby on a host with another clock reports the age, and takes over after a write", async () => {
    await using cluster = await startCluster("a");
    const backup = new TestBackup();
    const settings = { idleIntervalMs: 3_600_000, keepMs: 60_000 };
    const suspension = new Suspension();
    const { destination } = suspension;
    await using _ = await startRunner(backup, cluster.endpoints, { settings, destination });
    using _resumes = suspension;
    await backup.until("a snapshot is stored", () => true);

    const runtime = otherHost(() => -86_400_000);
    await using standby = await startRunner(backup, cluster.endpoints, { settings, runtime });
    await standby.logged(/standing by/);

    await cluster.client.put("b", "");
    await standby.until("it has seen the write", ({ revision }) => revision === 3);

    suspension.suspend();
    await cluster.client.put("c", "");
    await standby.until("the age grows", ({ ageMs }) => ageMs > 1_000);
    await standby.until(
      "it took over",
      ({ state, revision }) => state === "active" && revision === 4,
    );

    await standby.logged(/the clock stepped back by 86\d\d\d/);
    assert.deepEqual(await backup.restoredKeys(), await servedKeys(cluster.client));
  });
});
