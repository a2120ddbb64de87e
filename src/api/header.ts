// Headers of responses, with the member, its revision and its term.

import type { MemberService } from "../member/service.ts";
import { encodeHeaderIds } from "../protocol/proto/encodeResponses.ts";
import type { ReplyHeader } from "../protocol/proto/responses.ts";

export class Headers {
  readonly #member: MemberService;
  readonly #ids: Uint8Array;

  constructor(member: MemberService) {
    this.#member = member;
    this.#ids = encodeHeaderIds(member.clusterId, member.id);
  }

  /** A header with the member's current term. */
  at(revision: number): ReplyHeader {
    return { ids: this.#ids, revision, raftTerm: this.#member.term };
  }

  /** A header with the current revision of the store. */
  current(): ReplyHeader {
    return this.at(this.#member.state.revision);
  }

  /** A header for the Cluster service, whose revision is always 0. */
  withoutRevision(): ReplyHeader {
    return this.at(0);
  }
}
