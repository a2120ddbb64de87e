// Calls any method by its definition.

import { unreachable } from "../../base/assert.ts";
import { findMethod } from "../../protocol/proto/descriptors.ts";
import { encode, type Fields, Message } from "../../protocol/proto/message.ts";
import type { ResponseHeader } from "../../protocol/proto/responses.ts";
import type { ClusterConnection } from "./clusterConnection.ts";

export interface EncodedResponse {
  /** Full name of the message. */
  readonly type: string;
  readonly bytes: Uint8Array;
}

export interface MethodResult {
  readonly message: Message;
  /** The response for the output formats. */
  readonly encoded: EncodedResponse;
}

/**
 * @param path for example "/etcdserverpb.Cluster/MemberList".
 * @throws {EtcdError}
 */
export async function callMethod(
  cluster: ClusterConnection,
  path: string,
  fields: Fields = {},
  options?: Parameters<ClusterConnection["call"]>[2],
): Promise<MethodResult> {
  const { request, response } = findMethod(path) ?? unreachable(`no method ${path}`);
  const bytes = await cluster.call(path, encode(request.name, fields), options);
  const encoded = { type: response.name, bytes };
  return { message: Message.decode(encoded.type, bytes), encoded };
}

export const fetchMemberList = async (
  cluster: ClusterConnection,
  { linearizable = false } = {},
): Promise<Message> =>
  (await callMethod(cluster, "/etcdserverpb.Cluster/MemberList", { linearizable })).message;

/** The client URLs in a response to MemberList. */
export const advertisedUrls = (cluster: ClusterConnection, list: Message): readonly string[] =>
  list.parts("members").flatMap((member) => cluster.usableUrls(member.texts("clientURLs")));

export const alarmName = (alarm: Message): string =>
  ["NONE", "NOSPACE", "CORRUPT"][alarm.number("alarm")] ?? "UNKNOWN";

export function headerOf(message: Message): ResponseHeader {
  const header = message.part("header");
  return {
    clusterId: header?.id("cluster_id") ?? 0n,
    memberId: header?.id("member_id") ?? 0n,
    revision: header?.number("revision") ?? 0,
    raftTerm: header?.number("raft_term") ?? 0,
  };
}
