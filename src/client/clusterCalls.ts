// The requests for the member list and for a member's status.
import { emptyBytes } from "../base/bytes.ts";
import {
  decodeMemberList,
  decodeStatus,
  type MemberListResult,
  type StatusResult,
} from "./clusterResponses.ts";
import type { CallOptions, Channel } from "./connection/channel.ts";
import { parsed, serializable } from "./results.ts";
import { unaryCall } from "./unaryCall.ts";

export async function requestMemberList(
  channel: Channel,
  options: CallOptions,
): Promise<MemberListResult> {
  const info = { path: "/etcdserverpb.Cluster/MemberList", name: "memberList" };
  const linearizable = Uint8Array.of(0x08, 1);
  return serializable(
    parsed(decodeMemberList(await unaryCall(channel, info, linearizable, options))),
  );
}

export async function requestStatus(channel: Channel, options: CallOptions): Promise<StatusResult> {
  const info = { path: "/etcdserverpb.Maintenance/Status", name: "status" };
  return serializable(parsed(decodeStatus(await unaryCall(channel, info, emptyBytes, options))));
}
