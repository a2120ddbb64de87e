// Membership changes that the owner of a cluster requests, over any channel.
import { EtcdError, StatusCode } from "../base/errors.ts";
import type { Channel } from "../client/connection/channel.ts";
import { Reader } from "../protocol/proto/reader.ts";
import { Writer } from "../protocol/proto/writer.ts";

/**
 * @returns the id of the new member.
 * @throws {EtcdError} if the cluster refuses.
 */
export async function requestAddMember(
  channel: Channel,
  { peerUrls, learner }: { readonly peerUrls: readonly string[]; readonly learner: boolean },
): Promise<bigint> {
  const writer = new Writer();
  writer.bool(0x10, learner);
  writer.strings(0x0a, peerUrls);
  const response = await channel.unary("/etcdserverpb.Cluster/MemberAdd", writer.finish());
  const id = addedId(response);
  if (id === undefined)
    throw new EtcdError(StatusCode.internal, "the MemberAdd response contains no member");
  return id;
}

/** @throws {EtcdError} if the cluster refuses. */
export async function requestRemoveMember(channel: Channel, id: bigint): Promise<void> {
  const writer = new Writer();
  writer.id(0x08, id);
  await channel.unary("/etcdserverpb.Cluster/MemberRemove", writer.finish());
}

/** Field 2 of the response is the member, whose field 1 is the id. */
function addedId(response: Uint8Array): bigint | undefined {
  const reader = new Reader(response);
  let id: bigint | undefined;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag !== 0x12) {
      reader.skip(tag, 0);
      continue;
    }
    const outer = reader.enter();
    for (let inner = reader.tag(); inner !== 0; inner = reader.tag()) {
      if (inner === 0x08) id = reader.uint64Exact();
      else reader.skip(inner, 0);
    }
    reader.leave(outer);
  }
  return reader.fault === undefined ? id : undefined;
}
