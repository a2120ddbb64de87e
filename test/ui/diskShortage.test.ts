// The dashboard's banner for disks at their reserve.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { SceneMember, StorageView } from "../../src/protocol/inspect/scene.ts";
import { describeDiskShortage } from "../../src/ui/usage/diskShortage.ts";

const member = (name: string, storage: Partial<StorageView> = {}): SceneMember => ({
  id: name,
  name,
  health: "up",
  raft: undefined,
  storage: { usedBytes: 0, ...storage },
});

test("the banner tells a shortage from one disk at its reserve, and ignores a stopped member", () => {
  const atReserve = member("m1", { isAtDiskReserve: true });
  const short = member("m1", { isAtDiskReserve: true, isDiskShort: true });

  assert.equal(describeDiskShortage([member("m1")]), "");
  assert.match(describeDiskShortage([atReserve, member("m2")]), /^m1 has reached .* does not stop/);
  assert.match(describeDiskShortage([short]), /^m1 has reached .* are rejected .* quorlet doctor/);
  assert.equal(describeDiskShortage([{ ...short, health: "down" }, member("m2")]), "");
});
