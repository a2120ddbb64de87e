// Where a member stands, as its status tells it.
import { Reader } from "../../src/protocol/proto/reader.ts";
import type { Caller } from "../load/caller.ts";

const emptyMessage = new Uint8Array(0);

export interface Position {
  readonly leads: boolean;
  readonly term: number;
  readonly applied: number;
}

/** @throws when nobody answers. */
export function positionOf(caller: Caller): Promise<Position> {
  const answer = new Promise<Position>((resolve, reject) => {
    caller.call("/etcdserverpb.Maintenance/Status", emptyMessage, (reply, why) => {
      if (reply === undefined) reject(new Error(why));
      else resolve(positionIn(reply));
    });
  });
  caller.flush();
  return answer;
}

/** Of a StatusResponse. */
function positionIn(bytes: Uint8Array): Position {
  const reader = new Reader(bytes);
  let [self, leader] = [0n, 0n];
  let [term, applied] = [0, 0];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) self = memberIn(reader.bytes());
    else if (tag === 0x20) leader = reader.uint64Exact();
    else if (tag === 0x30) term = reader.int64();
    else if (tag === 0x38) applied = reader.int64();
    else reader.skip(tag, 0);
  }
  return { leads: leader !== 0n && leader === self, term, applied };
}

function memberIn(header: Uint8Array): bigint {
  const reader = new Reader(header);
  let id = 0n;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x10) id = reader.uint64Exact();
    else reader.skip(tag, 0);
  }
  return id;
}
