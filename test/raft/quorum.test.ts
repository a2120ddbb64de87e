// Majorities against their definition: how many voters hold at least this index?
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { LogIndex, MemberId } from "../../src/base/brand.ts";
import { jointIndex, jointVote, voteResult } from "../../src/raft/quorum.ts";

const voters = (count: number): MemberId[] =>
  Array.from({ length: count }, (_, i) => MemberId(BigInt(i + 1)));

const ackedOf = (indexes: readonly number[]): Map<MemberId, LogIndex> =>
  new Map(indexes.map((index, i) => [MemberId(BigInt(i + 1)), LogIndex(index)]));

const indexOfMajority = (acked: readonly number[], count: number): LogIndex =>
  jointIndex(ackedOf(acked), { voters: voters(count), outgoing: [], learners: [] });

test("jointIndex returns the highest index stored by a majority", () => {
  const rows = [
    { acked: [5], count: 1, want: 5, reason: "alone" },
    { acked: [5, 3], count: 2, want: 3, reason: "two of two" },
    { acked: [5, 3, 9], count: 3, want: 5, reason: "two of three" },
    { acked: [5], count: 3, want: 0, reason: "silent members count as 0" },
    { acked: [4, 4, 2, 1], count: 4, want: 2, reason: "three of four" },
    { acked: [], count: 0, want: Number.MAX_SAFE_INTEGER, reason: "nobody holds back nothing" },
  ];

  for (const { acked, count, want, reason } of rows) {
    assert.equal(indexOfMajority(acked, count), want, reason);
  }
});

test("jointIndex is the highest index that more than half of the voters reached", async () => {
  const indexes = fc.array(fc.nat(20), { minLength: 1, maxLength: 9 });
  await fc.assert(
    fc.property(indexes, (acked) => {
      const index = indexOfMajority(acked, acked.length);
      const holders = (least: number): number => acked.filter((one) => one >= least).length;
      return holders(index) * 2 > acked.length && holders(index + 1) * 2 <= acked.length;
    }),
  );
});

test("a joint configuration needs a majority of both the old and the new voters", () => {
  const membership = { voters: voters(3), outgoing: [4n, 5n].map(MemberId), learners: [] };
  const acked = ackedOf([9, 9, 9, 4, 2]);
  assert.equal(jointIndex(acked, membership), 2);

  const won = new Map(voters(3).map((id) => [id, true]));
  assert.equal(jointVote(won, membership), "pending");
  assert.equal(jointVote(new Map([...won, [MemberId(4n), false]]), membership), "lost");
});

test("voteResult decides as soon as the remaining votes cannot change the outcome", () => {
  const rows = [
    { votes: [true, true], count: 3, want: "won", reason: "two of three" },
    { votes: [true, false], count: 3, want: "pending", reason: "the third decides" },
    { votes: [false, false], count: 3, want: "lost", reason: "one is left" },
    { votes: [true, false], count: 2, want: "lost", reason: "two of two are needed" },
    { votes: [true, true, false, false], count: 4, want: "lost", reason: "a tie is lost" },
    { votes: [], count: 0, want: "won", reason: "an empty half decides nothing" },
  ];

  for (const { votes, count, want, reason } of rows) {
    const given = new Map(votes.map((vote, i) => [MemberId(BigInt(i + 1)), vote]));
    given.set(MemberId(99n), true);
    assert.equal(voteResult(given, voters(count)), want, reason);
  }
});
