// How the dashboard measures the silence of a member, and which member receives its requests.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type ActivitySample, sampleMs } from "../../src/protocol/inspect/protocol.ts";
import type { RaftView } from "../../src/protocol/inspect/scene.ts";
import { chooseLink, type LinkState } from "../../src/ui/live/chooseLink.ts";
import { runningTimeMs } from "../../src/ui/live/runningTime.ts";

type LinkOptions = Partial<LinkState & Pick<RaftView, "role" | "term">>;

function linkTo(id: string, { role = "follower", term = 1, ...state }: LinkOptions): LinkState {
  const sample = { raft: { role, term } } as unknown as ActivitySample;
  return { id, sample, isConnected: true, isResponsive: true, ...state };
}

test("requests go to the leader of the newest term, unless it is avoided", () => {
  const follower = linkTo("1", {});
  const formerLeader = linkTo("2", { role: "leader", term: 1 });
  const leader = linkTo("3", { role: "leader", term: 2 });

  assert.equal(chooseLink([follower, formerLeader, leader], []), leader);
  assert.equal(chooseLink([leader, follower], ["3"]), follower);
});

test("a responsive follower is preferred to a silent leader", () => {
  const leader = linkTo("1", { role: "leader", isResponsive: false });
  const follower = linkTo("2", {});

  assert.equal(chooseLink([leader, follower], []), follower);
});

test("if no member responds, requests go only to a connected one, even if it is avoided", () => {
  const killedLeader = linkTo("1", { role: "leader", isResponsive: false, isConnected: false });
  const paused = linkTo("2", { isResponsive: false });

  assert.equal(chooseLink([killedLeader, paused], []), paused);
  assert.equal(chooseLink([killedLeader, paused], ["2"]), paused);
  assert.equal(chooseLink([killedLeader], []), undefined);
});

test("an interruption of the page counts as at most two sample intervals", (t) => {
  let timeMs = Math.ceil(performance.now());
  t.mock.method(performance, "now", () => timeMs);
  const countedOf = (elapsedMs: number): number => {
    const startMs = runningTimeMs();
    timeMs += elapsedMs;
    return Math.round(runningTimeMs() - startMs);
  };

  assert.equal(countedOf(sampleMs), sampleMs);
  assert.equal(countedOf(60_000), 2 * sampleMs);
});
