// Probes rest between distant members, and a poor leader is still replaced.
import assert from "node:assert/strict";
import { test } from "node:test";
import { frameKind } from "../../src/member/peer/messageFrame.ts";
import type { SimCluster } from "../../src/simulator/cluster.ts";
import type { SimMember } from "../../src/simulator/simMember.ts";
import { seed, startIdleCluster } from "./idleCluster.ts";

class Mesh {
  readonly cluster: SimCluster;
  readonly leader: SimMember;

  constructor(roundTripMs: number) {
    const { cluster, leader } = startIdleCluster({ relay: 0, driftMax: 0 });
    this.cluster = cluster;
    this.leader = leader;
    this.setRoundTrip(roundTripMs);
  }

  setRoundTrip(ms: number, members = this.cluster.members): void {
    for (const member of members) this.cluster.faults.partial.delay(member, 500 * ms);
  }

  /** @returns whether the leader has kept its role. */
  writeFor(seconds: number, gapMs = 470): boolean {
    for (let ms = 0; ms < 1_000 * seconds; ms += gapMs) {
      this.cluster.workload.probe(this.leader, () => {});
      this.cluster.run(1_000 * gapMs);
      if (this.leader.member?.service.status().role !== "leader") return false;
    }

    return true;
  }
}

for (const gapMs of [70, 470, 5_030]) {
  test(`probes rest between regions with a write every ${gapMs} ms (seed ${seed})`, (t) => {
    const mesh = new Mesh(80);
    const { mock } = t.mock.method(mesh.leader, "receive");
    const hasProbes = (): boolean =>
      mock.calls.some((call) => frameKind(call.arguments[1]) === "probe");

    mesh.writeFor(11, gapMs);
    assert.ok(hasProbes());

    // The leader's commits before the links were delayed count until the first reports expire.
    mesh.writeFor(75, gapMs);
    mock.resetCalls();
    assert.ok(mesh.writeFor(10, gapMs));
    assert.ok(!hasProbes());
  });
}

test(`a distant leader is replaced when its links worsen (seed ${seed})`, () => {
  const mesh = new Mesh(80);
  assert.ok(mesh.writeFor(12));

  mesh.setRoundTrip(800, [mesh.leader]);
  assert.ok(!mesh.writeFor(6));
});

test(`a better leader is found when the known distance expires (seed ${seed})`, () => {
  const mesh = new Mesh(80);
  assert.ok(mesh.writeFor(12));

  mesh.setRoundTrip(0);
  mesh.setRoundTrip(80, [mesh.leader]);
  assert.ok(!mesh.writeFor(60));
});

test(`an earlier fault of all links does not excuse a slow leader (seed ${seed})`, () => {
  const mesh = new Mesh(80);
  assert.ok(mesh.writeFor(12));
  mesh.setRoundTrip(0);
  assert.ok(mesh.writeFor(1));

  mesh.setRoundTrip(80, [mesh.leader]);
  assert.ok(!mesh.writeFor(6));
});
