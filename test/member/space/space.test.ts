// The reserve of the disk, early compactions for each limit, and the forecast.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../../src/base/brand.ts";
import { errNoSpace } from "../../../src/base/errors.ts";
import { logTexts } from "../../../src/member/logTexts.ts";
import { defaultMemberSettings } from "../../../src/member/settings.ts";
import { EngineFault } from "../../../src/storage/engineFault.ts";
import { MemoryBackend } from "../../../src/storage/memory/memoryBackend.ts";
import { compact, put, remove } from "../support.ts";
import { disksOf, kib, SizedCluster } from "./sizedDisks.ts";

const m1 = MemberId(1n);

test("writes stop at the reserve without an alarm, and a compaction restores them", () => {
  const sized = new SizedCluster(disksOf(400, 400, 400));
  assert.ok(sized.writeUpTo(200) < 200);
  assert.ok(sized.freeBytes(m1) >= 32 * kib, "most of the reserve is free");

  for (const member of sized.cluster.members.values()) {
    assert.equal(sized.write(member), errNoSpace.message);
    assert.equal(member.service.status().isDiskShort, true);
    assert.deepEqual(member.service.alarms(), []);
  }

  sized.set("retention", "72h");
  assert.equal(sized.finish(remove(sized.leader, "key")), "deleteRange");
  assert.equal(sized.finish(compact(sized.leader, sized.revision), 20), "compact");
  assert.equal(sized.write(), "put");
});

test("one small disk of three stops writes only while another voter is absent", () => {
  const sized = new SizedCluster(disksOf(200, 9_000, 9_000));
  assert.equal(sized.writeUpTo(50), 50);
  assert.equal(sized.cluster.member(m1).internals.numbers().status.isAtDiskReserve, true);

  const absent = sized.cluster.ids.find((id) => id !== m1 && id !== sized.leader.id) ?? m1;
  sized.cluster.crash(absent);
  sized.cluster.tick(20);
  assert.equal(sized.write(), errNoSpace.message);

  sized.cluster.start(absent);
  sized.cluster.tick(20);
  assert.equal(sized.write(), "put");
});

test("a member rejects writes while the snapshot that it needs does not fit", (t) => {
  const compaction = { ...defaultMemberSettings.compaction, snapshotEntries: 4, catchUpEntries: 2 };
  const sized = new SizedCluster(disksOf(9_000, 9_000, 9_000), { compaction });
  const id = sized.cluster.ids.find((one) => one !== sized.leader.id) ?? assert.fail();
  sized.cluster.crash(id);
  assert.equal(sized.writeUpTo(30), 30);

  const begin = t.mock.method(MemoryBackend.prototype, "begin", () => {
    throw new EngineFault({ kind: "noSpace" });
  });
  sized.cluster.start(id);
  sized.cluster.tick(30);
  const member = sized.cluster.member(id);
  assert.equal(sized.write(member), errNoSpace.message);
  assert.equal(member.service.status().isDiskFull, true);
  assert.equal(sized.write(), "put");

  begin.mock.restore();
  sized.cluster.tick(300);
  assert.equal(member.service.status().isDiskFull, false);
  assert.equal(sized.write(member), "put");
});

test("members that share a disk keep a reserve for each of them", () => {
  const disk = { sizeBytes: 2_000 * kib };
  const sized = new SizedCluster([disk, disk, disk]);
  assert.ok(sized.writeUpTo(300) < 300);
  assert.ok(sized.freeBytes(m1) >= 2.5 * 48 * kib, `${sized.freeBytes(m1)} bytes are free`);
});

test("a log of small entries is shortened before it takes the disk to its reserve", () => {
  const compaction = { ...defaultMemberSettings.compaction, catchUpEntries: 4 };
  const findFirstIndex = (sizeKib: number): number => {
    const sized = new SizedCluster(disksOf(sizeKib), { compaction });
    for (let i = 0; i < 30; i++) assert.equal(sized.finish(put(sized.leader, "k", "")), "put");
    return sized.cluster.logOf(m1).firstIndex();
  };

  assert.equal(findFirstIndex(120), 1, "a peer that was away needs no snapshot");
  assert.ok(findFirstIndex(70) > 10);
});

test("a disk without a size has no limit, and an idle member does not measure", () => {
  const sized = new SizedCluster(disksOf(Infinity));
  assert.equal(sized.writeUpTo(20), 20);
  sized.cluster.tick(30);

  const { measurementCount } = sized;
  sized.cluster.tick(100);
  assert.equal(sized.measurementCount, measurementCount);
});

test("with retention-min, the voter with the smallest disk compacts early", () => {
  for (const small of [0, 1, 2]) {
    const sized = new SizedCluster(disksOf(...[9_000, 9_000, 9_000].with(small, 400)));
    sized.set("retention-min", "10 revisions");
    assert.equal(sized.writeUpTo(200), 200);

    assert.ok(sized.freeBytes(MemberId(BigInt(small + 1))) > 200 * kib, "a copy would fit");
    assert.ok(sized.revision - sized.compactedRevision >= 10);
  }
});

test("without retention-min, no history is discarded", () => {
  const sized = new SizedCluster(disksOf(400));
  sized.writeUpTo(200);
  sized.cluster.tick(1_000);
  assert.ok(sized.compactedRevision <= 0);
});

test("a full cluster resumes once its history is older than retention-min", () => {
  const sized = new SizedCluster(disksOf(400, 400, 400));
  sized.set("retention-min", "60s");
  assert.ok(sized.writeUpTo(200) < 200);
  assert.ok(sized.compactedRevision <= 0);

  sized.cluster.tick(700);
  assert.equal(sized.write(), "put");
});

test("with retention-min, the index is compacted before it raises an alarm", () => {
  const thresholds = { memoryLimits: { indexBytes: 40_000 } };
  const sized = new SizedCluster(disksOf(Infinity, Infinity, Infinity), { thresholds });
  sized.set("retention-min", "4 revisions");

  for (let i = 0; i < 150; i++) {
    const key = `${i}`.padEnd(800, "-");
    assert.equal(sized.finish(put(sized.leader, key, "")), "put");
    assert.equal(sized.finish(remove(sized.leader, key)), "deleteRange");
  }
  assert.ok(sized.findTimes(logTexts.earlyCompactionForSpace).length > 0);
});

test("a follower that has lagged does not compact for a minimum that was removed meanwhile", () => {
  const disks = disksOf(9_000, 9_000, 9_000);
  const sized = new SizedCluster(disks);
  sized.set("retention-min", "2 revisions");
  sized.writeUpTo(40);

  const follower = sized.cluster.ids.find((id) => id !== sized.leader.id) ?? m1;
  sized.cluster.crash(follower);
  sized.set("retention-min", "");
  const disk = disks[Number(follower) - 1] ?? assert.fail();
  disk.sizeBytes = 300 * kib;
  sized.cluster.paused.add(sized.leader.id);
  sized.cluster.start(follower);
  sized.cluster.tick(3);
  sized.cluster.paused.clear();
  sized.cluster.tick(60);
  assert.ok(sized.compactedRevision <= 0);
});

test("space that other files take costs history only if the shortage lasts", () => {
  const disk = { sizeBytes: 2_000 * kib };
  const sized = new SizedCluster([disk]);
  sized.set("retention-min", "2 revisions");
  sized.writeUpTo(60);
  const writeSmall = (count: number): void => {
    for (let i = 0; i < count; i++) sized.finish(put(sized.leader, "small", ""), 10);
  };
  writeSmall(8);

  disk.sizeBytes = 400 * kib;
  writeSmall(2);
  assert.ok(sized.compactedRevision <= 0);
  writeSmall(8);
  assert.ok(sized.compactedRevision > 0);
});

test("a member predicts the limit that it reaches first, and warns an hour before", () => {
  const sized = new SizedCluster(disksOf(4_000), { quota: { bytes: 8_000 * kib } });
  const forecasts = () => sized.leader.internals.numbers().spaceForecasts;
  const warning = "at this rate the database reaches the reserve of its disk within the hour";
  const writeFor = (minutes: number): void => {
    for (let i = 0; i < 12 * minutes; i++) {
      sized.finish(put(sized.leader, "key", Buffer.alloc(5 * kib)), 50);
    }
  };

  // The store grows by about 61 KiB a minute.
  writeFor(3);
  const [disk, quota] = forecasts();
  assert.deepEqual([disk?.name, quota?.name], ["disk", "quota"]);
  assert.ok(Math.abs((disk?.secondsLeft ?? 0) / 60 - 63) < 3, `${disk?.secondsLeft} s are left`);
  assert.equal(sized.findTimes(warning).length, 0);

  writeFor(8);
  assert.equal(sized.findTimes(warning).length, 1);

  sized.cluster.tick(16 * 600);
  assert.equal(forecasts()[0]?.secondsLeft, Infinity);
});

test("a member gives no warning while it expects an early compaction first", () => {
  const sized = new SizedCluster(disksOf(1_000), { initialRetentionMin: "1h" });
  const numbers = () => sized.leader.internals.numbers();
  const warning = "at this rate the database reaches the reserve of its disk within the hour";
  const writeFor = (minutes: number): void => {
    for (let i = 0; i < 12 * minutes; i++) {
      sized.finish(put(sized.leader, "key", Buffer.alloc(5 * kib)), 50);
    }
  };

  writeFor(3);
  assert.ok((numbers().spaceForecasts[0]?.secondsLeft ?? Infinity) < 3_600);
  assert.equal(numbers().expectsEarlyCompaction, true);
  assert.equal(sized.findTimes(warning).length, 0);

  // All of this history is within the minimum.
  writeFor(6);
  assert.equal(numbers().expectsEarlyCompaction, false);
  assert.equal(sized.findTimes(warning).length, 1);
});

test("a member reports the time since the last compaction", () => {
  const sized = new SizedCluster(disksOf(4_000));
  const uncompactedSec = (): number => Math.round(sized.leader.internals.numbers().uncompactedSec);
  sized.writeUpTo(3);
  sized.cluster.tick(600);
  assert.ok(uncompactedSec() >= 60);

  assert.equal(sized.finish(compact(sized.leader, sized.revision), 100), "compact");
  assert.equal(uncompactedSec(), 10);
});

test("a new cluster records its default retention-min once", () => {
  const sized = new SizedCluster(disksOf(Infinity), { initialRetentionMin: "1h" });
  const minimum = () => sized.leader.internals.applier.config.values.retentionMin;
  assert.deepEqual(minimum(), { mode: "periodic", periodMs: 3_600_000 });

  sized.set("retention-min", "");
  sized.cluster.crash(m1);
  sized.cluster.start(m1);
  sized.cluster.tick(40);
  assert.equal(minimum(), undefined);
});
