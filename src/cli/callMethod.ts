// Calls any method by its definition.
import { unreachable } from "../base/assert.ts";
import { findMethod } from "../protocol/proto/descriptors.ts";
import type { ResponseHeader } from "../protocol/proto/responses.ts";
import type { CallOptions, Cluster } from "./cluster.ts";
import { encode, type Fields, Message } from "./message.ts";
import type { Answer } from "./output/report.ts";

export interface Told {
  readonly message: Message;
  /** The answer for the output formats. */
  readonly answer: Answer;
}

/**
 * @param path for example "/etcdserverpb.Cluster/MemberList".
 * @throws {EtcdError}
 */
export async function ask(
  cluster: Cluster,
  path: string,
  fields: Fields = {},
  options: CallOptions = {},
): Promise<Told> {
  const { request, response } = findMethod(path) ?? unreachable(`no method ${path}`);
  const bytes = await cluster.call(path, encode(request.name, fields), options);
  const answer = { type: response.name, bytes };
  return { message: Message.decode(answer.type, bytes), answer };
}

export function headerOf(message: Message): ResponseHeader {
  const header = message.part("header");
  return {
    clusterId: header?.id("cluster_id") ?? 0n,
    memberId: header?.id("member_id") ?? 0n,
    revision: header?.number("revision") ?? 0,
    raftTerm: header?.number("raft_term") ?? 0,
  };
}
