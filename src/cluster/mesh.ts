// MessageChannels between the members of one process: one for each pair, renewed after a restart.
import { MessageChannel, type MessagePort } from "node:worker_threads";
import type { MemberId } from "../base/brand.ts";

/**
 * Passes `port`, which leads to `peer`, to `member`. It replaces an earlier port to the same peer.
 */
export type DeliverPort = (member: MemberId, link: PeerPort) => void;

export interface PeerPort {
  readonly peer: MemberId;
  readonly port: MessagePort;
}

export class Mesh {
  readonly #deliver: DeliverPort;
  readonly #members = new Set<MemberId>();

  constructor(deliver: DeliverPort) {
    this.#deliver = deliver;
  }

  /** Creates new channels between a member that has just started and all others. */
  connect(member: MemberId): void {
    this.#members.add(member);
    for (const peer of this.#members) {
      if (peer === member) continue;
      const { port1, port2 } = new MessageChannel();
      this.#deliver(member, { peer, port: port1 });
      this.#deliver(peer, { peer: member, port: port2 });
    }
  }

  /** Removes a member that is down; its ports were closed with its thread. */
  remove(member: MemberId): void {
    this.#members.delete(member);
  }
}
