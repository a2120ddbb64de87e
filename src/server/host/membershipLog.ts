// Logs each change of membership once, with etcd's texts.
import type { MemberId } from "../../base/brand.ts";
import type { Log } from "../../base/ports.ts";
import type { LinkInfo } from "../../member/membership/memberInfo.ts";

export class MembershipLog {
  readonly #log: Log;
  readonly #self: bigint;
  #known: ReadonlyMap<MemberId, LinkInfo> | undefined;

  constructor(log: Log, self: bigint) {
    this.#log = log;
    this.#self = self;
  }

  /** @param members all present members; nothing is logged for the first list. */
  update(members: readonly LinkInfo[]): void {
    const before = this.#known;
    this.#known = new Map(members.map((member) => [member.id, member]));
    if (before === undefined) return;

    const local = { "local-member-id": this.#self };
    for (const [id, { peerUrls, isLearner }] of this.#known) {
      const known = before.get(id);
      const urls = peerUrls.join();
      if (known === undefined) {
        const added = { "added-peer-id": id, "added-peer-peer-urls": urls };
        this.#log.info("added member", { ...local, ...added, "added-peer-is-learner": isLearner });
      } else if (known.isLearner && !isLearner) {
        this.#log.info("promoted member", { ...local, "promoted-member-id": id });
      } else if (known.peerUrls.join() !== urls) {
        const updated = { "updated-remote-peer-id": id, "updated-remote-peer-urls": urls };
        this.#log.info("updated member", { ...local, ...updated });
      }
    }

    for (const id of before.keys()) {
      if (this.#known.has(id)) continue;
      this.#log.warn("removed member", { ...local, "removed-remote-peer-id": id });
    }
  }
}
