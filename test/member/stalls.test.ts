// Members whose disk hangs, or whose writes do not commit.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errNoLeader, errTimeout } from "../../src/base/errors.ts";
import { silentLog } from "../../src/base/ports.ts";
import type { LogWrite } from "../../src/storage/wal/log.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { assertEqualStates, kindOf, put } from "./support.ts";

test("a follower with a hung disk fails requests, logs the cause and recovers", (t) => {
  const warnings: string[] = [];
  const cluster = new LocalCluster(3, 1, {
    log: { ...silentLog, warn: (text) => void warnings.push(text) },
  });
  cluster.tick(30);
  const follower = cluster.member(
    cluster.ids.find((id) => id !== cluster.leader().id) ?? assert.fail(),
  );
  const log = cluster.logOf(follower.id);
  const save = log.save.bind(log);
  const held: (() => void)[] = [];
  const hang = t.mock.method(
    log,
    "save",
    (write: LogWrite, mustSync: boolean, done: () => void) => {
      save(write, mustSync, done);
      held.push(done);
      return false;
    },
  );
  put(cluster.leader(), "first", "v");
  cluster.tick(19);
  assert.notEqual(follower.writeObstacle, "disk stalled");
  cluster.cut.add(follower.id);
  const open = put(follower, "open", "v");
  cluster.tick(4);
  cluster.cut.clear();
  assert.equal(open.error, errTimeout);
  assert.equal(put(follower, "new", "v").error, errNoLeader);
  assert.equal(follower.writeObstacle, "disk stalled");

  const lastIndex = log.lastIndex();
  const elsewhere = put(cluster.leader(), "elsewhere", "v");
  cluster.tick(10);
  assert.equal(kindOf(elsewhere), "put");
  assert.equal(log.lastIndex(), lastIndex, "entries do not accumulate");
  assert.equal(warnings.filter((text) => text.startsWith("disk stalled")).length, 1);

  hang.mock.restore();
  for (const done of held) done();
  cluster.tick(30);
  const later = put(follower, "later", "v");
  cluster.tick(2);
  assert.deepEqual([kindOf(later), follower.writeObstacle], ["put", undefined]);
  assertEqualStates(cluster);
});

test("members report a stalled commit although heartbeats arrive", () => {
  for (const isLeader of [true, false]) {
    const cluster = new LocalCluster(3);
    cluster.tick(30);
    const member = cluster.member(
      cluster.ids.find((id) => (id === cluster.leader().id) === isLeader) ?? assert.fail(),
    );
    assert.equal(member.writeObstacle, undefined);
    cluster.isLost = ({ bytes }) => bytes.length > 1_400;
    put(member, "large", "x".repeat(4_000));
    cluster.tick(25);
    assert.equal(member.writeObstacle, "commit stalled");
    cluster.isLost = () => false;
    cluster.tick(60);
    assert.equal(member.writeObstacle, undefined);
  }
});
