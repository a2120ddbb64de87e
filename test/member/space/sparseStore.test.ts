// A member returns the free pages of its store to the disk.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errNoSpace } from "../../../src/base/errors.ts";
import { logTexts } from "../../../src/member/logTexts.ts";
import { Defragment } from "../../../src/member/store/defragment.ts";
import { heldMsMax } from "../../../src/member/store/storeCopy.ts";
import { compact, put } from "../support.ts";
import { disksOf, hourTicks, kib, SizedCluster } from "./sizedDisks.ts";

const startTimes = (sized: SizedCluster): readonly number[] =>
  sized.findTimes(logTexts.freeSpaceDefragmentation);

function writeAndCompact(sized: SizedCluster, count: number): void {
  assert.equal(sized.writeUpTo(count), count);
  assert.equal(sized.finish(compact(sized.leader, sized.revision), 20), "compact");
}

test("members return free space after an hour, one after another", () => {
  const sized = new SizedCluster(disksOf(9_000, 9_000, 9_000));
  writeAndCompact(sized, 50);
  sized.cluster.tick(hourTicks - 40);
  assert.deepEqual(startTimes(sized), []);

  sized.cluster.tick(hourTicks);
  const times = startTimes(sized);
  assert.equal(times.length, 3);
  assert.ok((times[2] ?? 0) > (times[0] ?? 0));
  for (const id of sized.cluster.ids) assert.ok(sized.freeBytes(id) > 8_980 * kib);
});

test("a small gain causes no defragmentation", () => {
  const sized = new SizedCluster(disksOf(9_000));
  writeAndCompact(sized, 20);
  sized.cluster.tick(3 * hourTicks);
  assert.deepEqual(startTimes(sized), []);
});

test("a store that grows back between regular compactions keeps its file", () => {
  const sized = new SizedCluster(disksOf(9_000));
  const runDay = (): void => {
    sized.cluster.tick(4 * hourTicks);
    writeAndCompact(sized, 50);
  };

  // The first compaction does not show that further ones will follow.
  runDay();
  runDay();
  assert.equal(startTimes(sized).length, 1);

  for (let day = 0; day < 3; day++) runDay();
  assert.equal(startTimes(sized).length, 1);
});

test("on a nearly full disk, a member returns free space at once", () => {
  const sized = new SizedCluster(disksOf(300));
  writeAndCompact(sized, 50);
  sized.cluster.tick(20);
  assert.equal(startTimes(sized).length, 1);
  assert.ok(sized.freeBytes(sized.leader.id) > 280 * kib);
});

test("an optional copy gives up before it takes the reserve", (t) => {
  const add = t.mock.method(Defragment.prototype, "add", () => {});
  const disk = { sizeBytes: 9_000 * kib };
  const sized = new SizedCluster([disk, disk, disk]);
  sized.finish(put(sized.leader, "live", Buffer.alloc(20 * kib)));
  writeAndCompact(sized, 50);
  sized.cluster.tick(hourTicks + 20);

  const [, options] = add.mock.calls[0]?.arguments ?? [];
  assert.equal(options?.keptFreeBytes?.(100 * kib), 51 * kib);
});

test("a failed defragmentation is repeated early only if the store has shrunk", (t) => {
  const sized = new SizedCluster(disksOf(300));
  const rejectOnce: Defragment["add"] = (completion) => completion.onRejected(errNoSpace);
  t.mock.method(Defragment.prototype, "add", rejectOnce, { times: 1 });

  sized.finish(put(sized.leader, "live", Buffer.alloc(20 * kib)));
  writeAndCompact(sized, 45);
  sized.cluster.tick(20);
  assert.equal(startTimes(sized).length, 1);

  sized.finish(put(sized.leader, "live", Buffer.alloc(0)));
  writeAndCompact(sized, 1);
  sized.cluster.tick(20);
  assert.equal(startTimes(sized).length, 2);
  assert.ok(sized.freeBytes(sized.leader.id) > 280 * kib);
});

test("a failed attempt to return free space does not delay a defragmentation for the quota", (t) => {
  const sized = new SizedCluster(disksOf(9_000), { quota: { bytes: 400 * kib } });
  const reject: Defragment["add"] = (completion) => completion.onRejected(errNoSpace);
  t.mock.method(Defragment.prototype, "add", reject);
  sized.set("retention-min", "1h");

  writeAndCompact(sized, 50);
  sized.cluster.tick(hourTicks + 20);
  assert.equal(startTimes(sized).length, 1);

  sized.writeUpTo(95);
  assert.notDeepEqual(sized.findTimes(logTexts.automaticDefragmentation), []);
});

test("returning free space does not interrupt a slow download, and is repeated after it", () => {
  const sized = new SizedCluster(disksOf(90_000));
  const { cluster, leader } = sized;
  // A small store would be read completely before the download pauses.
  for (let i = 0; i < 6; i++) sized.finish(put(leader, `live${i}`, Buffer.alloc(500 * kib)));
  for (let i = 0; i < 8; i++) sized.finish(put(leader, "key", Buffer.alloc(500 * kib)));
  writeAndCompact(sized, 1);
  const download = leader.service.downloads.open({
    onBegin: () => {},
    onBytes: () => false,
    onEnd: () => assert.fail("the download has ended"),
    onRejected: assert.fail,
  });
  const passMinute = (): void => {
    cluster.pass(60_000);
    cluster.tick(5);
  };

  for (let passedMs = 0; passedMs < 1.5 * heldMsMax; passedMs += 60_000) passMinute();
  assert.equal(startTimes(sized).length, 2, "the first run has given up");
  assert.equal(leader.internals.numbers().openDownloads, 1);

  download.cancel();
  for (let minute = 0; minute < 10; minute++) passMinute();
  assert.ok(sized.freeBytes(leader.id) > 86_000 * kib);
});
