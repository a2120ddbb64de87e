// The requests for the member list, a member's status and the history ID.
import { emptyBytes } from "../base/bytes.ts";
import { EtcdError, StatusCode } from "../base/errors.ts";
import { historyIdPath, historyIdResponse } from "../protocol/proto/historyCodec.ts";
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

/** @returns undefined if the cluster has no history ID yet, or the server does not support them. */
export async function requestHistoryId(
  channel: Channel,
  options: CallOptions,
): Promise<string | undefined> {
  const info = { path: historyIdPath, name: "historyId" };
  try {
    const response = await unaryCall(channel, info, emptyBytes, options);
    return parsed(historyIdResponse.decode(response)).historyId || undefined;
  } catch (error) {
    if (error instanceof EtcdError && error.code === StatusCode.unimplemented) return undefined;
    throw error;
  }
}
