// A member may grant a vote or accept an append only once it is durable (Raft paper, 5.1).
// A crash alone never starts a log repair.
import type { MemberId } from "../../base/brand.ts";
import { decodeFrame, isRaftFrame } from "../../member/peer/frame.ts";
import type { Message } from "../../raft/message.ts";
import type { DurableRecord } from "../storage/durableRecord.ts";
import { check, Violation } from "./violation.ts";

const name = "durability";

export function checkSent(
  from: MemberId,
  to: MemberId,
  bytes: Uint8Array,
  disk: DurableRecord | undefined,
): void {
  if (!isRaftFrame(bytes)) return;

  const frame = decodeFrame({ from, to, bytes });
  check(frame.kind === "messages" && disk !== undefined, name, () => `m${from} sends no frame`);
  for (const message of frame.messages) checkMessage(message, disk);
}

// A message of an earlier term was durable then, but may have been overwritten since.
function checkMessage(message: Message, disk: DurableRecord): void {
  const { from, to, term } = message;
  const { hardState, lastIndex } = disk;
  if (hardState.term > term) return;

  if (message.kind === "voteReply" && message.granted && !message.pre) {
    const isDurable = hardState.term === term && hardState.vote === to;
    if (isDurable) return;
    throw new Violation(name, `m${from} votes for m${to} in term ${term} before it is durable`);
  } else if (message.kind === "appendReply" && !message.rejected) {
    const { index } = message;
    if (lastIndex >= index) return;
    throw new Violation(name, `m${from} accepts ${index}, its disk ends at ${lastIndex}`);
  }
}
