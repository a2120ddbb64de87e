// The checker's rule for a member that forwards a cancelled write again.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId, Term } from "../../src/base/brand.ts";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { FrameWriter } from "../../src/member/peer/frame.ts";
import { LateWrites } from "../../src/simulator/checkers/lateWrites.ts";

const follower = MemberId(2n);
const leader = MemberId(1n);

/** Runs a turn of the follower in which it forwards a batch with this text. */
function forward(checker: LateWrites, text: string): void {
  const writer = new FrameWriter();
  const datas = [utf8Bytes(text)];
  writer.add({ kind: "forward", from: follower, to: leader, term: Term(0), datas });
  checker.onSend(follower, leader, writer.finish());
  checker.afterTurn(follower);
}

function cancelForwardedWrite(): { readonly checker: LateWrites; readonly value: string } {
  const checker = new LateWrites();
  const write = checker.begin(1);
  forward(checker, write.value);
  write.isCancelled = () => true;
  return { checker, value: write.value };
}

test("a copy that waits in Raft may leave after the cancellation, but no further one", () => {
  const { checker, value } = cancelForwardedWrite();

  // A member sends nothing while it installs a snapshot.
  checker.afterTurn(follower);
  forward(checker, value);

  assert.throws(() => forward(checker, value), /proposes the cancelled write-1; again/);
});

test("no copy may leave once the member has sent its waiting messages", () => {
  const { checker, value } = cancelForwardedWrite();

  forward(checker, "another batch");

  assert.throws(() => forward(checker, value), /proposes the cancelled write-1; again/);
});
