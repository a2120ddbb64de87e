// The Cluster service: lists and changes the members.
import { createHash } from "node:crypto";
import { MemberId } from "../base/brand.ts";
import { type EtcdError, errMemberBadUrls } from "../base/errors.ts";
import type { ChangeRequest } from "../member/membership/changeRequest.ts";
import type { MemberInfo } from "../member/membership/memberInfo.ts";
import type { Completion } from "../member/service.ts";
import {
  decodeMemberAddRequest,
  decodeMemberIdRequest,
  decodeMemberListRequest,
  encodeMemberAddResponse,
  encodeMemberListResponse,
} from "../protocol/proto/clusterCodec.ts";
import type { UnaryCall } from "./call.ts";
import { unaryMethod, whenCurrent } from "./handlers.ts";
import { checkPeerUrls } from "./peerUrls.ts";
import { Service } from "./service.ts";

export class ClusterService extends Service {
  /** Responds from the local state, unless the caller requests a linearizable list. */
  readonly memberList = unaryMethod(decodeMemberListRequest, (call, request) => {
    const respond = (): void => this.#respond(call, this.member.members());
    if (request.linearizable) whenCurrent(this.member, call, respond);
    else respond();
  });

  readonly memberAdd = unaryMethod(decodeMemberAddRequest, (call, request) => {
    const peerUrls = checkPeerUrls(request.peerUrls);
    if (peerUrls === undefined) return call.fail(errMemberBadUrls);

    const id = newMemberId(peerUrls, Math.floor(Date.now() / 1000));
    const kind = request.isLearner ? "addLearner" : "addVoter";
    this.member.changeMembership(
      { kind, id, peerUrls },
      {
        onResult: (members) => this.#respondToAdd(call, id, members),
        onRejected: (error: EtcdError) => call.fail(error),
      },
    );
  });

  readonly memberRemove = unaryMethod(decodeMemberIdRequest, (call, request) => {
    this.#change(call, { kind: "remove", id: MemberId(request.id) });
  });

  readonly memberPromote = unaryMethod(decodeMemberIdRequest, (call, request) => {
    this.#change(call, { kind: "promote", id: MemberId(request.id) });
  });

  readonly memberUpdate = unaryMethod(decodeMemberIdRequest, (call, { id, peerUrls }) => {
    this.#change(call, { kind: "update", id: MemberId(id), peerUrls });
  });

  #change(call: UnaryCall, request: ChangeRequest): void {
    const completion: Completion<readonly MemberInfo[]> = {
      onResult: (members) => this.#respond(call, members),
      onRejected: (error: EtcdError) => call.fail(error),
    };
    this.member.changeMembership(request, completion);
  }

  #respond(call: UnaryCall, members: readonly MemberInfo[]): void {
    const header = this.headers.withoutRevision();
    const response = { members: members.toSorted(byId) };
    call.respond(encodeMemberListResponse(this.writer, header, response));
  }

  #respondToAdd(call: UnaryCall, id: MemberId, members: readonly MemberInfo[]): void {
    const member = members.find((one) => one.id === id);
    // If the member was removed again in the meantime, the response has only its ID.
    const added = member ?? { id, name: "", peerUrls: [], clientUrls: [], isLearner: false };

    const header = this.headers.withoutRevision();
    const response = { member: added, members: members.toSorted(byId) };
    call.respond(encodeMemberAddResponse(this.writer, header, response));
  }
}

/**
 * Creates an id as etcd does: the first 8 bytes of a SHA-1 hash of the sorted URLs, an empty name
 * and the time.
 */
function newMemberId(peerUrls: readonly string[], epochSec: number): MemberId {
  const hash = createHash("sha1").update(`${peerUrls.join("")}${epochSec}`);
  return MemberId(hash.digest().readBigUInt64BE(0));
}

function byId(a: { readonly id: bigint }, b: { readonly id: bigint }): number {
  if (a.id === b.id) return 0;
  return a.id < b.id ? -1 : 1;
}
